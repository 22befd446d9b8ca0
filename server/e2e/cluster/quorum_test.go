package cluster

import (
	"os"
	"strings"
	"testing"
	"time"
)

// Clients that wait keep their order when the active node is killed, and when it gets its role back.
func TestQuorumKeepsTheQueue(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, true, "--replication=quorum", longGrace)
	held := c.hold(1, 1, time.Hour)
	line := c.wait(1, held[0].key, 10)
	ask(t, c.dial(1), "A other -1 1") // its answer says that all earlier changes are committed
	c.Node(1).Kill()
	until(t, "another node serves", func() bool { return c.serving() == 1 })
	time.Sleep(time.Second) // until all clients have found it, also on a busy machine
	c.start(1)
	c.settled(1)
	time.Sleep(time.Second)
	c.released(1, held)
	line.inOrder(t)
}

// A node whose state directory was lost is a new member, and gets the lock table from the others: one
// node after the other, until no disk is left that was there at the beginning.
func TestQuorumLostDisks(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, false, "--replication=quorum")
	held := c.hold(1, 500, time.Hour)
	l := c.load()
	for id := 1; id <= 3; id++ {
		c.Node(id).Kill()
		ok(t, c.Node(id).Wipe())
		c.start(id)
		c.settled(1) // only with all members
	}
	judge(t, l, l.Stop(), true)
	c.stillHeld(1, held)
	c.released(1, held)
}

// A state directory from a backup has forgotten what its node acknowledged: the node must not count.
func TestQuorumRestoredDisk(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, false, "--replication=quorum")
	n := c.Node(3)
	n.Kill()
	backup := t.TempDir()
	ok(t, os.CopyFS(backup, os.DirFS(n.StateDir())))
	c.start(3)
	c.settled(1)
	held := c.hold(1, 100, time.Hour)
	c.settled(1)
	time.Sleep(2 * heartbeat)
	n.Kill()
	ok(t, n.Wipe())
	ok(t, os.CopyFS(n.StateDir(), os.DirFS(backup)))
	c.start(3)
	until(t, "node 3 discards its log", func() bool { return strings.Contains(c.Logs(), "restored from a backup") })
	until(t, "node 3 is a new member", func() bool { return strings.Contains(c.Logs(), "adding a member") })
	c.settled(1)
	c.stillHeld(1, held)
}

// A standby that has lost only its link with the active node still redirects clients there.
func TestQuorumOneLostLink(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, true, "--replication=quorum")
	c.Net.CutOneWay(1, 3)
	c.Net.CutOneWay(3, 1)
	time.Sleep(3 * failureTimeout)
	until(t, "node 3 redirects", func() bool { return strings.HasPrefix(ask(t, c.dial(3), "A key -1 1"), "M A key ") })
}
