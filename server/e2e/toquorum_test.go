package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

const (
	toQuorum = "--force-new-cluster"
	inQuorum = "--replication=quorum"
)

// Each case leaves the files of a command that has ended at some step. table is a copy of the table from before the command.
func TestChangeToQuorumKeepsTheLocksOfASingleNode(t *testing.T) {
	t.Parallel()
	restore := func(t *testing.T, dir, table string) {
		t.Helper()
		must(t, os.RemoveAll(filepath.Join(dir, "table")))
		must(t, os.CopyFS(filepath.Join(dir, "table"), os.DirFS(table)))
	}
	for name, after := range map[string]func(t *testing.T, dir, table string){
		"it ends": func(t *testing.T, dir, _ string) {
			left, err := os.ReadDir(filepath.Join(dir, "table"))
			if err != nil || len(left) != 1 || !strings.HasPrefix(left[0].Name(), "discarded-") {
				t.Errorf("the directory of the table has %v, %v", left, err)
			}
		},
		"it runs twice": func(t *testing.T, dir, _ string) {
			repair(t, 0, "will found a new cluster", toQuorum, "--state-dir="+dir)
		},
		"it has not moved the table": restore,
		"it has not marked the log": func(t *testing.T, dir, table string) {
			restore(t, dir, table)
			must(t, os.Remove(filepath.Join(dir, "last-write")))
			repair(t, 0, "will found a new cluster", toQuorum, "--state-dir="+dir)
		},
		"it has moved a part of the table": func(t *testing.T, dir, table string) {
			restore(t, dir, table)
			must(t, os.Remove(tableFile(t, dir)))
		},
		"it has written a part of the log": func(t *testing.T, dir, table string) {
			restore(t, dir, table)
			must(t, os.Remove(filepath.Join(dir, "last-write")))
			must(t, os.Rename(filepath.Join(dir, "wal"), filepath.Join(dir, "draft")))
			must(t, os.Mkdir(filepath.Join(dir, "wal"), 0o700))
			must(t, os.Rename(filepath.Join(dir, "draft"), filepath.Join(dir, "wal", "draft")))
			refusesToStart(t, stiled, dir, 2, []string{inQuorum}, toQuorum)
			startIn(t, dir).kill() // sync mode still works
			repair(t, 0, "the 2 locks and records", toQuorum, "--state-dir="+dir)
		},
		"the epoch file is lost": func(t *testing.T, dir, _ string) { must(t, os.Remove(filepath.Join(dir, "epoch"))) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := start(t)
			s := keepSome(t, func(line string) string { return n.ask(line) })
			n.kill()
			table := t.TempDir()
			must(t, os.CopyFS(table, os.DirFS(filepath.Join(n.dir, "table"))))
			repair(t, 0, "the 2 locks and records", toQuorum, "--state-dir="+n.dir)
			after(t, n.dir, table)
			refusesToStart(t, stiled, n.dir, 2, nil, "set --replication quorum")

			n = startIn(t, n.dir, inQuorum)
			s.check()
			n.dial().release("lock", s.lock)
			n.kill()
			startIn(t, n.dir, inQuorum).dial().acquire("lock", "60") // nothing brings the table back
		})
	}
}

// changeToQuorum starts the stopped nodes in quorum mode, and checks the locks also without the founder.
func (c *quorumCluster) changeToQuorum(founder int, s *kept) {
	c.t.Helper()
	for i := range c.dirs {
		c.start(i, inQuorum)
	}
	s.ask = c.answer
	s.check()
	for i := range c.dirs {
		c.withAdmin(i).eventually("the node is ready", func(s state) bool { return s.Ready })
	}
	c.awaitMembers("[0 1 2]")
	c.end(founder, syscall.SIGKILL)
	s.check()
}

func TestChangeToQuorumFromOneNodeToThree(t *testing.T) {
	t.Parallel()
	c := newCluster(t, defaultMode)
	n := startIn(t, c.dirs[0])
	s := keepSome(t, n.ask)
	n.signal(syscall.SIGTERM)
	n.status(patience)
	repair(t, 0, "the 2 locks and records", toQuorum, "--state-dir="+c.dirs[0])
	c.changeToQuorum(0, s)
}

// Only the node that was stopped last surely has all locks. The one that was active before it has crashed.
func TestChangeToQuorumOfACluster(t *testing.T) {
	t.Parallel()
	c := startDefault(t)
	c.isFree("early")
	c.end(0, syscall.SIGKILL)
	s := keepSome(t, c.answer)
	c.end(1, syscall.SIGTERM)
	c.end(2, syscall.SIGTERM)
	for _, dir := range c.dirs[:2] {
		repair(t, 1, "stopped last", toQuorum, "--state-dir="+dir)
	}
	repair(t, 0, "the 3 locks and records", toQuorum, "--state-dir="+c.dirs[2])
	c.isRefused(0, "--discard-log")
	for _, dir := range c.dirs[:2] {
		repair(t, 0, "Moved the lock table", "--discard-log", "--state-dir="+dir)
	}
	c.changeToQuorum(2, s)
}

// The log of this table is longer than the part of a log that a node keeps in memory.
func TestChangeToQuorumWithALargeTable(t *testing.T) {
	t.Parallel()
	const rounds, inRound = 60, 1000
	key := func(i int) string { return fmt.Sprint(strings.Repeat("k", 200), i) }
	askAll := func(c *client, answer string) {
		for round := range rounds {
			var lines []byte
			for i := range inRound {
				lines = fmt.Appendf(lines, "A %s -1 3600\n", key(round*inRound+i))
			}
			c.write(lines)
			for range inRound {
				if got := c.line(); !strings.HasPrefix(got, answer) {
					t.Fatalf("got %q, want %q", got, answer)
				}
			}
		}
	}
	n := start(t)
	askAll(n.dial(), "A ")
	n.kill()
	repair(t, 0, fmt.Sprint("the ", rounds*inRound, " locks"), toQuorum, "--state-dir="+n.dir)
	askAll(startIn(t, n.dir, inQuorum).dial(), "T ")
}
