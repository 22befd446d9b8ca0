package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func firstFile(dir string) string { return filepath.Join(dir, "wal", "0000000000000000.wal") }

// size leaves out the unused space of a file of the log, but for less than its first line.
func size(t *testing.T, file string) int64 {
	t.Helper()
	data, err := os.ReadFile(file)
	must(t, err)
	written, _, _ := bytes.Cut(data, []byte("unused by stile\n"))
	return int64(len(written))
}

// problem waits until the node reports a problem with the text.
func (n *node) problem(text string) {
	n.t.Helper()
	n.eventually("a problem has "+text, func(s state) bool { return strings.Contains(strings.Join(s.Problems, "\n"), text) })
}

// A single node can't know what its log has lost, so an operator decides.
func TestSingleLogLosesItsEnd(t *testing.T) {
	t.Parallel()
	quorum := []string{"--replication=quorum"}
	dir := t.TempDir()
	n := startIn(t, dir, quorum...)
	n.dial().acquire("kept", "3600")
	before := size(t, firstFile(dir))
	n.dial().acquire("lost", "3600")
	n.kill()
	must(t, os.Truncate(firstFile(dir), before))
	for range 2 {
		refusesToStart(t, stiled, dir, 1, quorum, "ends before its last write", "--force-new-cluster")
	}
	repair(t, 0, "are lost", "--force-new-cluster", "--state-dir="+dir)
	n = startIn(t, dir, quorum...)
	c := n.dial()
	c.send("A kept -1 60")
	c.want("T kept")

	n.kill()
	must(t, os.RemoveAll(filepath.Join(dir, "wal")))
	refusesToStart(t, stiled, dir, 1, quorum, "missing or empty", "--discard-log")
	refusesToStart(t, stiled, dir, 2, nil, "set --replication quorum")
	repair(t, 0, "No file of the log was left", "--discard-log", "--state-dir="+dir)
	startIn(t, dir, quorum...).dial().acquire("kept", "60")
}

// Whatever trace of a log is left, the node does not start without its locks.
func TestOnlyATraceOfTheLogIsLeft(t *testing.T) {
	t.Parallel()
	for _, removed := range [][]string{{"wal", "last-write"}, {"wal/*", "log", "last-write"}, {"wal", "log/*", "last-write"}} {
		dir := t.TempDir()
		n := startIn(t, dir, "--replication=quorum")
		n.kill()
		// A state directory of an earlier release also has this directory.
		must(t, os.MkdirAll(filepath.Join(dir, "log", "ffffffffffffffff.log"), 0o700))
		for _, pattern := range removed {
			paths, _ := filepath.Glob(filepath.Join(dir, pattern))
			for _, path := range paths {
				must(t, os.RemoveAll(path))
			}
		}
		refusesToStart(t, stiled, dir, 1, []string{"--replication=quorum"}, "missing or empty", "--discard-log")
		repair(t, 0, "Start the node", "--discard-log", "--state-dir="+dir)
		startIn(t, dir, "--replication=quorum")
	}
}

// loseEnd has nodes 0 and 1 store a lock, and cuts that lock off the log of node 1. Only node 0 runs afterwards.
func (c *quorumCluster) loseEnd(key string) {
	c.t.Helper()
	for _, p := range c.nodes {
		p.waitFor("cluster version raised") // so it has the log of the first term
	}
	c.end(2, syscall.SIGKILL)
	before := size(c.t, firstFile(c.dirs[1]))
	c.isFree(key)
	c.end(1, syscall.SIGKILL)
	must(c.t, os.Truncate(firstFile(c.dirs[1]), before))
}

// Two nodes have a lock, and one of them loses it. With the third one it must not be a majority.
func TestMemberLosesItsEnd(t *testing.T) {
	t.Parallel()
	c := startQuorum(t)
	c.loseEnd("held")
	c.end(0, syscall.SIGKILL)
	c.start(1)
	c.start(2)
	c.nodes[1].waitFor("the log has lost its end")
	c.nodes[2].waitFor("peer connected")
	for i := 1; i < 3; i++ {
		if answer := c.try(i, "A held 5 60"); answer != "E A held no-active" {
			t.Errorf("node %d answers %q", i, answer)
		}
	}
	c.start(0)
	c.isHeld("held", "with the whole log")
	c.nodes[1].waitFor("discarded an outdated log")
}

// A running node writes its files again after a clean-up.
func TestFilesAreCleanedUp(t *testing.T) {
	t.Parallel()
	for name, clean := range map[string]func(file string) error{
		"removed":               os.Remove,
		"emptied":               func(file string) error { return os.Truncate(file, 0) },
		"the directory removed": func(file string) error { return os.RemoveAll(filepath.Dir(file)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			n := startIn(t, dir, "--replication=quorum")
			n.dial().acquire("before", "3600")
			must(t, clean(firstFile(dir)))
			n.dial().acquire("after", "3600")
			n.problem("keep clean-up jobs away")
			n.dial().acquire("later", "3600") // its answer follows the repair
			n.kill()
			c := startIn(t, dir, "--replication=quorum").dial()
			for _, key := range []string{"before", "after", "later"} {
				c.send("A %s -1 60", key)
				c.want("T %s", key)
			}
		})
	}
}

// Most of this log is only on the disk, at the start and when its files are removed.
func TestLongLogIsCleanedUp(t *testing.T) {
	t.Parallel()
	const keys, depth = 50_000, 500
	key := func(i int) string { return fmt.Sprintf("%0250d", i) }
	dir := t.TempDir()
	n := startIn(t, dir, "--replication=quorum")
	ask := func(step int, answer string) {
		c := n.dial()
		for first := 0; first < keys; first += depth * step {
			for i := range depth {
				c.send("A %s -1 3600", key(first+i*step))
			}
			for range depth {
				if got := c.line(); !strings.HasPrefix(got, answer) {
					t.Fatalf("got %q, want %q", got, answer)
				}
			}
		}
	}
	restart := func() {
		n.kill()
		n = startIn(t, dir, "--replication=quorum")
		ask(keys/depth, "T ")
	}
	ask(1, "A ")
	restart()
	must(t, os.RemoveAll(filepath.Join(dir, "wal")))
	n.problem("has written it again")
	restart()
}

func TestRepairAsRoot(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can give files to another user")
	}
	const nobody = 65534
	dir, err := os.MkdirTemp("", "stile-") // the parent of t.TempDir() is root's alone
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	n := startIn(t, dir, "--replication=quorum")
	n.kill()
	each := func(f func(path string, info os.FileInfo) error) {
		must(t, filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
			must(t, err)
			return f(path, info)
		}))
	}
	each(func(path string, _ os.FileInfo) error { return os.Chown(path, nobody, nobody) })
	for _, command := range []string{"--force-new-cluster", "--discard-log"} {
		repair(t, 0, "", command, "--state-dir="+dir)
		each(func(path string, info os.FileInfo) error {
			if uid := info.Sys().(*syscall.Stat_t).Uid; uid != nobody {
				t.Errorf("after %s, %s belongs to user %d", command, path, uid)
			}
			return nil
		})
	}
}
