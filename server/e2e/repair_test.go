package e2e

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// runAlone leaves the log of a single node with one lock in a state directory, and returns that lock's token.
func runAlone(t *testing.T, dir string) uint64 {
	t.Helper()
	n := startIn(t, dir, "--replication=quorum")
	token := n.dial().acquire("kept", "3600")
	n.signal(syscall.SIGTERM)
	n.status(patience)
	return token
}

func (c *quorumCluster) isRefused(i int, advice ...string) {
	c.t.Helper()
	refusesToStart(c.t, stiled, c.dirs[i], 2, []string{"--replication=quorum", "--listen=" + c.addrs[i], "--peers=" + c.peers}, advice...)
}

// Three machines have each run alone, and follow their advice. The second keeps its locks, although it is not first in the list.
func TestNodesThatRanAloneFormACluster(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "quorum")
	for _, dir := range c.dirs {
		runAlone(t, dir)
	}
	c.isRefused(0, "--force-new-cluster", "--discard-log")
	c.isRefused(1, "--force-new-cluster", "--discard-log", "HOST:PORT#0")
	c.isRefused(2, "--discard-log")

	repair(t, 0, "Moved the log", "--discard-log", "--state-dir="+c.dirs[0])
	repair(t, 0, "will found a new cluster", "--force-new-cluster", "--state-dir="+c.dirs[1])
	repair(t, 0, "Moved the log", "--discard-log", "--state-dir="+c.dirs[2])
	c.isRefused(1, "HOST:PORT#0")
	c.peers = fmt.Sprintf("%s#1,%s#0,%s#2", c.addrs[0], c.addrs[1], c.addrs[2])
	c.startAll()
	c.isHeld("kept", "in the new cluster")
}

// A node was started with a wrong list, so its log has an id, but never had a cluster.
func TestEmptyLogOfAnotherID(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "quorum")
	c.start(0)
	c.nodes[0].waitFor(`"listen":`)
	c.end(0, syscall.SIGTERM)
	c.peers = strings.Join([]string{c.addrs[1], c.addrs[0], c.addrs[2]}, ",")
	c.isRefused(0, "--discard-log")
}

// An operator who is unsure whether --force-new-cluster has finished runs it again.
func TestRepeatedForceNewCluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	last := runAlone(t, dir)
	recoverAfter := func(commands int) (problems []string) {
		for range commands {
			repair(t, 0, "will found a new cluster", "--force-new-cluster", "--state-dir="+dir)
		}
		n := startIn(t, dir, "--replication=quorum")
		defer n.kill()
		token := n.dial().acquire(fmt.Sprint("after", commands), "60")
		if token>>32 < last>>32+50 {
			t.Errorf("token %d after %d: want it far above those that lost nodes may have granted", token, last)
		}
		last = token
		return n.state().Problems
	}
	blamesClocks := func(problem string) bool { return strings.Contains(problem, "clock and epochs disagree") }
	if problems := recoverAfter(3); slices.ContainsFunc(problems, blamesClocks) {
		t.Errorf("one recovery has left the problems %q", problems)
	}

	// The next recovery must skip epochs again. Its problem must not blame only the clocks.
	if problems := recoverAfter(1); !strings.Contains(strings.Join(problems, "\n"), "--force-new-cluster") {
		t.Errorf("two recoveries have left the problems %q", problems)
	}
}
