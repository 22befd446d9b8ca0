package sim

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// wantVoters checks how many nodes vote in the eyes of the active node.
func (w *world) wantVoters(count int) {
	w.t.Helper()
	if voters := w.serving().engine().Voters; len(voters) != count {
		w.t.Fatalf("%d nodes vote, want %d", len(voters), count)
	}
}

// The active node reports each step once, also if its commit takes a while. The next step follows that commit at once.
func TestReplacedDiskIsReported(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.run(2 * failureTimeout)
	w.plan.slowLog = 60 * time.Millisecond
	n, log := w.nodes[2], w.watchLog()
	n.kill()
	n.loseDisk()
	n.start()
	w.until("the node is a learner", func() bool { return len(w.nodes[0].engine().Learners) > 0 })
	w.run(failureTimeout)
	log.want("a member", "n0: INFO adding a member peer=2")
	log.want("n0: INFO members changed", "n0: INFO members changed ids=[0 1 2]")
	if !n.status().Complete {
		t.Errorf("the node is not ready: %+v", n.status())
	}
}

// An operator waits for the line with the ids of the new list before stopping the removed node (cluster.md).
func TestRemovalIsReported(t *testing.T) {
	c := startChange(t, 5, 0, 1, 2, 3, 4)
	log := c.watchLog()
	c.restart(listOf(0, 1, 2, 3), 0, 1, 2)
	c.run(3 * failureTimeout)
	c.plan.slowLog = 60 * time.Millisecond
	c.restart(listOf(0, 1, 2, 3), 3)
	c.run(failureTimeout)
	log.want("a member", "n0: INFO removing a member id=4")
	log.want("n0: INFO members changed", "n0: INFO members changed ids=[0 1 2 3]")

	// A node that reads the change from its log does not report it as news.
	log = c.watchLog()
	c.restart(listOf(0, 1, 2, 3), 1)
	log.want("members changed")
}

// A member is removed only when all remaining members run, and have the same list (quorum.md 4).
func TestRemovalWaitsForAllRemainingMembers(t *testing.T) {
	c := startChange(t, 5, 0, 1, 2, 3, 4)
	four := listOf(0, 1, 2, 3)
	c.restart(four, 3)
	c.stop(3)
	c.restart(four, 0, 1)
	c.restart(four, 3)
	c.run(3 * failureTimeout)
	c.wantVoters(5) // node 2 has the old list

	c.nodes[3].kill()
	c.restart(four, 2)
	c.run(failureTimeout)
	c.wantVoters(5) // node 3 is down

	c.nodes[3].loseDisk()
	c.nodes[3].disk.logHangs = c.now + 2*failureTimeout
	c.nodes[3].start()
	c.run(failureTimeout)
	c.wantVoters(5) // node 3 has no vote yet

	c.wantGuestsAndMembers(1, 0, 1, 2, 3)
}

// A new identity gets its vote only when it has the log (quorum.md 4).
func TestLearnerWithoutTheLogGetsNoVote(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	active, n := w.nodes[0], w.nodes[2]
	n.kill()
	n.loseDisk()
	active.muteTo(n.id, true)
	n.start()
	w.run(2 * failureTimeout)
	if e := active.engine(); !slices.Equal(e.Learners, []uint64{n.engine().ID}) {
		t.Errorf("the node is no learner: %+v", e)
	}
	active.muteTo(n.id, false)
	w.calm()
}

// The status of such a node says that it joins when the lists are equal.
func TestListedNodeWithAnotherListDoesNotJoin(t *testing.T) {
	c := startChange(t, 4, 0, 1, 2)
	n := c.nodes[2]
	n.kill()
	n.loseDisk()
	n.peers = listOf(0, 1, 2, 3)
	n.start()
	c.run(2 * failureTimeout)
	if s := n.status(); s.Role != "joining" || !strings.Contains(s.Reason, "it joins when they are equal") {
		t.Errorf("the node is %s: %s", s.Role, s.Reason)
	}
}

// A new node learns the members from the log. With a list that has only a minority of them, it could take a second
// cluster for its own.
func TestNewNodeWithAMinorityInItsListGivesUp(t *testing.T) {
	c := startChange(t, 5, 0, 1, 2)
	why := ""
	c.failed = func(text string) { why = text }
	c.nodes[3].peers = listOf(0, 3, 4)
	c.nodes[3].start()
	c.run(2 * failureTimeout)
	if !strings.Contains(why, "n3 gives up: --peers has the nodes [0 3 4], and the cluster [0 1 2 3]") {
		t.Errorf("got %q", why)
	}
}
