package e2e

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// tableFile returns the file to which a node has last written its table.
func tableFile(t *testing.T, dir string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "table", "0*"))
	if len(files) == 0 {
		t.Fatalf("%s has no table: %v", dir, err)
	}
	return files[len(files)-1]
}

func flipByte(file string, offset int64) error {
	data, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	data[offset] ^= 1
	return os.WriteFile(file, data, 0o600)
}

func TestDamagedTableIsRefused(t *testing.T) {
	t.Parallel()
	// Each damage gets the file, and the end of a write that is not the last.
	for name, damage := range map[string]func(file string, end int64) error{
		"a flipped bit":          func(file string, end int64) error { return flipByte(file, end-20) },
		"cut between two writes": os.Truncate,
		"cut within a write":     func(file string, end int64) error { return os.Truncate(file, end-5) },
		"emptied":                func(file string, _ int64) error { return os.Truncate(file, 0) },
		"its file has been moved": func(file string, _ int64) error {
			return os.Rename(file, filepath.Join(filepath.Dir(file), "..", "moved"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := start(t)
			c := n.dial()
			c.acquire("first", "3600")
			end := size(t, tableFile(t, n.dir))
			last := c.acquire("second", "3600")
			n.kill()
			must(t, damage(tableFile(t, n.dir), end))
			for range 2 {
				refusesToStart(t, stiled, n.dir, 1, nil, "table", "--discard-log")
			}
			repair(t, 0, "", "--discard-log", "--state-dir="+n.dir)
			token := startIn(t, n.dir).dial().acquire("first", "60")
			if token <= last {
				t.Errorf("token %d after %d", token, last)
			}
		})
	}
}

func TestRemovedTableIsLogged(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.dial().acquire("lock", "3600")
	n.kill()
	must(t, os.RemoveAll(filepath.Join(n.dir, "table")))
	startIn(t, n.dir).waitFor("found no stored lock table")
}

func TestNodeWithADiscardedTableGetsThatOfItsPeers(t *testing.T) {
	t.Parallel()
	c := startDefault(t)
	s := keepSome(t, c.answer)
	// Killed standbys might not have stored the last changes yet.
	c.end(2, syscall.SIGTERM)
	c.end(1, syscall.SIGTERM)
	c.end(0, syscall.SIGKILL)
	must(t, os.Truncate(tableFile(t, c.dirs[0]), 10))
	repair(t, 0, "", "--discard-log", "--state-dir="+c.dirs[0])
	c.startAll()
	c.awaitInSync(1, 2)
	s.check()
}

func TestChangeToAsyncKeepsTheLocksInMemory(t *testing.T) {
	t.Parallel()
	n := start(t)
	s := keepSome(t, func(line string) string { return n.ask(line) })
	n.kill()
	n = startIn(t, n.dir, "--replication=async")
	s.check()
	n.dial().release("lock", s.lock)
	n.kill()

	// The files would have brought the lock back.
	startIn(t, n.dir).dial().acquire("lock", "60")
}

func TestChangeToQuorumIsRefusedWhileLocksAreStored(t *testing.T) {
	t.Parallel()
	quorum := []string{"--replication=quorum"}
	n := start(t)
	token := n.dial().acquire("lock", "3600")
	n.kill()
	refusesToStart(t, stiled, n.dir, 2, quorum, "--force-new-cluster", "--discard-log")

	n = startIn(t, n.dir)
	n.dial().release("lock", token)
	n.kill()
	startIn(t, n.dir, quorum...).dial().acquire("lock", "60")
}
