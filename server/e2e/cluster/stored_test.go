package cluster

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/releases"
)

// The first release, and the first releases whose directories have accounts and marks.
const firstRelease, firstWithAccounts, firstWithMarks = "37bce33", "27520dbd", "3ac54846"

// storedDirectory is a state directory in testdata/stored; the README there says how it was made.
type storedDirectory struct {
	name        string
	nodes       int
	first, last uint64 // tokens; without a first one there is no table
	toQuorum    bool   // the test changes the directory from sync mode to quorum mode first
}

func storedDirectories(t *testing.T) []storedDirectory {
	t.Helper()
	text, err := os.ReadFile("testdata/stored/tokens.txt")
	ok(t, err)
	var all []storedDirectory
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		var s storedDirectory
		_, err := fmt.Sscanln(line, &s.name, &s.nodes, &s.first, &s.last)
		ok(t, err)
		all = append(all, s)
		if s.isOfSyncMode() && s.nodes == 1 {
			s.toQuorum = true
			all = append(all, s)
		}
	}
	for _, commit := range releases.Since(firstRelease) {
		if !slices.ContainsFunc(all, func(s storedDirectory) bool { return s.name == commit+"-lone" }) {
			t.Errorf("tokens.txt lacks the directories of release %s", commit)
		}
	}
	return all
}

// copyStored copies a directory of testdata/stored to dir, and unpacks its compressed log files.
func copyStored(t *testing.T, dir, name string) {
	t.Helper()
	ok(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata/stored", name))))
	paths, err := fs.Glob(os.DirFS(dir), "*/*.gz")
	ok(t, err)
	for _, path := range paths {
		path = filepath.Join(dir, path)
		packed, err := os.ReadFile(path)
		ok(t, err)
		reader, err := gzip.NewReader(bytes.NewReader(packed))
		ok(t, err)
		data, err := io.ReadAll(reader)
		ok(t, err)
		ok(t, os.WriteFile(strings.TrimSuffix(path, ".gz"), data, 0o600))
		ok(t, os.Remove(path))
	}
}

func (s storedDirectory) testName() string {
	if s.toQuorum {
		return s.name + " to quorum mode"
	}
	return s.name
}

// isOfSyncMode reports whether the directory has the table of sync mode. All of these have accounts and marks.
func (s storedDirectory) isOfSyncMode() bool { return strings.Contains(s.name, "-sync") }

// hasTableSince reports whether the directory has a table that the release, or a later one, has written.
func (s storedDirectory) hasTableSince(release string) bool {
	commit, _, _ := strings.Cut(s.name, "-")
	return s.isOfSyncMode() || commit == "version5" || s.first != 0 && slices.Contains(releases.Since(release), commit)
}

// storedSince3 is what the directories have in addition from cluster version 3 on.
var storedSince3 = map[string]string{"valued": "268685397442691073 =two words", "record": "268685397442691074 =done record"}

// storedWithAccounts returns what the directories of 27520dbd and later releases have in addition.
func storedWithAccounts(first uint64) map[string]string {
	return map[string]string{
		"valued":        fmt.Sprint(first+14, " =two words"),
		"record":        fmt.Sprint(first+15, " =done record"),
		"billing/owned": fmt.Sprint(first+16, " =mine of billing"),
	}
}

// brokenOffset is the distance from the first token to that of the key "broken".
const brokenOffset = 20

// storedWithMarks returns what the directories of 3ac54846 and later releases have in addition: the keys of markGrants.
func storedWithMarks(first uint64) map[string]string {
	return map[string]string{
		"tied":   fmt.Sprint(first + 18),
		"untied": fmt.Sprint(first + 19),
		"broken": fmt.Sprint(first + brokenOffset),
	}
}

// storedTable returns the table that each directory with a table has.
func storedTable(first, last uint64) map[string]string {
	return map[string]string{
		"plain":                  fmt.Sprint(first),
		"with-nonce":             fmt.Sprint(first + 1),
		"café":                   fmt.Sprint(first + 2),
		"latin\xe9":              fmt.Sprint(first + 3),
		strings.Repeat("k", 255): fmt.Sprint(first + 4),
		"renewed":                fmt.Sprint(first + 5),
		"permits":                fmt.Sprintf("%d /3 %d /3", first+7, first+8),
		"readers":                fmt.Sprintf("%d /0 %d /0 %d /0", first+9, first+10, first+11),
		"queue":                  fmt.Sprintf("%d, 2 wait", first+12),
		"last":                   fmt.Sprint(last),
	}
}

// table returns the active node's table in the form of storedTable.
func (c *cluster) table() map[string]string {
	c.t.Helper()
	type grant struct {
		Token   uint64
		Share   *int
		Value   string
		Record  bool
		Account string
	}
	var listing struct {
		Keys []struct {
			grant
			Key     string
			Hex     string `json:"key_hex"`
			Others  []grant
			Waiting int
		}
	}
	_, body := get(c.t, c.Node(1), "/keys?limit=10000")
	ok(c.t, json.Unmarshal(body, &listing))
	table := map[string]string{}
	for _, k := range listing.Keys {
		var words []string
		for _, g := range append([]grant{k.grant}, k.Others...) {
			if words = append(words, fmt.Sprint(g.Token)); g.Share != nil {
				words = append(words, fmt.Sprint("/", *g.Share))
			}
			if g.Value != "" {
				words = append(words, "="+g.Value)
			}
			if g.Record {
				words = append(words, "record")
			}
			if g.Account != "" {
				words = append(words, "of", g.Account)
			}
		}
		if raw, _ := hex.DecodeString(k.Hex); len(raw) > 0 {
			k.Key = string(raw)
		}
		if table[k.Key] = strings.Join(words, " "); k.Waiting > 0 {
			table[k.Key] += fmt.Sprintf(", %d wait", k.Waiting)
		}
	}
	return table
}

// withoutPeers returns a cluster of one node that has no --peers.
func withoutPeers(t *testing.T, program string, flags ...string) *cluster {
	t.Helper()
	c, err := rig.New(rig.Options{Nodes: 1, Dir: t.TempDir(), Command: func(n *rig.Node) []string {
		return append([]string{program, "--listen", n.Listen, "--admin", n.Admin, "--state-dir", n.StateDir(), rig.OpenAdmin}, flags...)
	}})
	ok(t, err)
	t.Cleanup(c.Close)
	return &cluster{c, t}
}

// What a release stored opens whole, and again after this one has written to it.
func TestUpgradeStored(t *testing.T) {
	t.Parallel()
	for _, s := range storedDirectories(t) {
		t.Run(s.testName(), func(t *testing.T) {
			t.Parallel()
			var flags []string
			want := map[string]string{}
			if s.first != 0 {
				flags, want = []string{"--max-lease=8760h", "--reattach-grace=1h"}, storedTable(s.first, s.last)
			}
			if s.first != 0 && !s.isOfSyncMode() || s.toQuorum {
				flags = append(flags, "--replication=quorum")
			}
			if s.name == "version3-quorum" || s.name == "version4-quorum" {
				maps.Copy(want, storedSince3)
			}
			marks := s.hasTableSince(firstWithMarks)
			if marks {
				maps.Copy(want, storedWithMarks(s.first))
			}
			accounts := s.hasTableSince(firstWithAccounts)
			if accounts {
				maps.Copy(want, storedWithAccounts(s.first))
				file := accountsFile(t, "billing: {secret-file: billing, keys: billing/}", "billing", "node")
				flags = append(flags, "--accounts-file", file, "--secret-file", filepath.Join(filepath.Dir(file), "node"))
			}
			c := withoutPeers(t, stiled, flags...)
			if s.nodes > 1 {
				c = newCluster(t, s.nodes, false, flags...)
			}
			for i, n := range c.Nodes() {
				from := s.name
				if s.nodes > 1 {
					from = filepath.Join(from, fmt.Sprint(i))
				}
				copyStored(t, n.StateDir(), from)
			}
			if s.toQuorum {
				status, said, err := rig.Run(rig.Patience, stiled, "--force-new-cluster", "--state-dir", c.Node(1).StateDir())
				if status != 0 {
					t.Fatalf("status %d, %v:\n%s", status, err, said)
				}
			}
			dial := func() *rig.Conn {
				conn := c.dial(1)
				if accounts {
					ask(t, conn, "H 1 test node-secret")
				}
				return conn
			}
			highest := s.last
			for life := range 2 {
				for _, n := range c.Nodes() {
					if n.Running() {
						n.Kill()
					}
				}
				ok(t, c.StartAll())
				c.settled(1)
				c.awaitVersion(newest)
				if diff := cmp.Diff(want, c.table()); diff != "" {
					t.Fatalf("start %d: the table (-want +got):\n%s", life+1, diff)
				}
				conn := dial()
				_, token, _ := rig.Granted(ask(t, conn, "A released 5 60"))
				if token <= highest {
					t.Errorf("start %d: token %d after %d", life+1, token, highest)
				}
				highest = token
				ask(t, conn, "R released %d", token)
			}
			if s.first == 0 {
				return
			}
			// The waiters come back in the wrong order. The answer to a ping shows that the node has read a line.
			second, first := dial(), dial()
			ask(t, second, "A queue 0 60 waiter2\nP 1")
			ask(t, first, "A queue 0 60 waiter1\nP 1")
			ask(t, dial(), "R queue %d", s.first+12)
			if answer, err := first.Read(rig.Patience); !strings.HasPrefix(answer, "A queue ") {
				t.Errorf("the first waiter got %q, %v", answer, err)
			}
			if marks {
				wantMarks(t, dial, s.first+brokenOffset)
			}
		})
	}
}

// In this log, changes have overtaken rows of the snapshot. The node must have the table that the writer had.
func TestUpgradeOvertakenRows(t *testing.T) {
	t.Parallel()
	archive, err := zip.OpenReader("testdata/stored/3ac54846-overtaken.zip")
	ok(t, err)
	defer func() { ok(t, archive.Close()) }()
	written, err := fs.ReadFile(archive, "table.json")
	ok(t, err)
	var want map[string]string
	ok(t, json.Unmarshal(written, &want))
	state, err := fs.Sub(archive, "state")
	ok(t, err)

	c := withoutPeers(t, stiled, "--replication=quorum", "--max-lease=8760h", "--reattach-grace=1h")
	ok(t, os.CopyFS(c.Node(1).StateDir(), state))
	ok(t, c.StartAll())
	c.settled(1)
	if diff := cmp.Diff(want, c.table()); diff != "" {
		t.Errorf("the table (-want +got):\n%s", diff)
	}

	// A renewal or a finish has made each lease of an hour a year long.
	var listing struct {
		Keys []struct {
			Key   string
			Until time.Time
		}
	}
	_, body := get(t, c.Node(1), "/keys?limit=10000")
	ok(t, json.Unmarshal(body, &listing))
	for _, k := range listing.Keys {
		if left := time.Until(k.Until); left < 364*24*time.Hour {
			t.Errorf("the lease of %.20s… ends in %v", k.Key, left)
		}
	}
}

// The release aa8c2a8 has discarded a log and begun another one, but has left the file last-write of the first log.
func TestUpgradeDiscardedLog(t *testing.T) {
	t.Parallel()
	c := withoutPeers(t, stiled, "--replication=quorum", "--max-lease=8760h")
	dir := c.Node(1).StateDir()
	copyStored(t, dir, "aa8c2a8-discarded")
	// That file is older than the discarded log, and git keeps no times.
	ok(t, os.Chtimes(filepath.Join(dir, "last-write"), time.Time{}, time.Now().Add(-time.Hour)))
	for life := range 2 {
		c.start(1)
		c.settled(1)
		if diff := cmp.Diff(map[string]string{"plain": "272538339492757505"}, c.table()); diff != "" {
			t.Errorf("start %d: the table (-want +got):\n%s", life+1, diff)
		}
		c.Node(1).Kill()
	}
}

// contents returns the files of a state directory, except its lock.
func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	ok(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || path == "lock" {
			return err
		}
		data, err := os.ReadFile(filepath.Join(dir, path))
		files[path] = string(data)
		return err
	}))
	return files
}

// The files of a later release are refused as such and left alone, whatever the node is asked to do.
func TestUpgradeLaterRelease(t *testing.T) {
	t.Parallel()
	for name, found := range map[string]string{"later-epoch": "version 99", "later-log": "kind 127"} {
		for _, flags := range [][]string{{"--replication=quorum"}, {"--replication=async"}, {"--force-new-cluster"}, {"--discard-log"}} {
			dir := t.TempDir()
			copyStored(t, dir, name)
			before := contents(t, dir)
			status, said, err := rig.Run(rig.Patience, stiled, append(flags, "--listen=127.0.0.1:0", "--admin=off", "--state-dir", dir)...)
			says := func(text string) bool { return strings.Contains(said, text) }
			if status != 2 || !says("later release") || !says(found) || !says(fmt.Sprint("version ", newest)) ||
				slices.ContainsFunc([]string{"remove", "delete", "discard"}, says) {
				t.Errorf("%s %s: status %d, %v:\n%s", name, flags, status, err, said)
			}
			if diff := cmp.Diff(before, contents(t, dir)); diff != "" {
				t.Errorf("%s %s changed the directory:\n%s", name, flags, diff)
			}
		}
	}
}

func TestUpgradeTableOfALaterRelease(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"--replication=sync", "--replication=async", "--replication=quorum", "--discard-log"} {
		dir := t.TempDir()
		copyStored(t, dir, "later-table")
		before := contents(t, dir)
		status, said, err := rig.Run(rig.Patience, stiled, flag, "--listen=127.0.0.1:0", "--admin=off", "--state-dir", dir)
		if status != 2 || !strings.Contains(said, "later release") || strings.Contains(said, "--discard-log") {
			t.Errorf("%s: status %d, %v:\n%s", flag, status, err, said)
		}
		if diff := cmp.Diff(before, contents(t, dir)); diff != "" {
			t.Errorf("%s changed the directory:\n%s", flag, diff)
		}
	}
}
