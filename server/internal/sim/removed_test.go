package sim

import (
	"bytes"
	"strings"
	"testing"
	"time"
)

// startShrunk returns a cluster of three, and a stopped fourth node whose log says that it has no vote.
func startShrunk(t *testing.T) change {
	c := startChange(t, 4, 0, 1, 2, 3)
	c.run(2 * time.Minute) // so the clock in the log is beyond the lease of try
	c.try("held")
	c.restart(listOf(0, 1, 2), 2, 1, 0)
	c.wantGuestsAndMembers(1, 0, 1, 2)
	c.stop(3)
	return c
}

// foundAgain replaces the three nodes with a new cluster, whose clock begins at zero.
func (c change) foundAgain() {
	for _, n := range c.nodes[:3] {
		n.kill()
		n.loseDisk()
	}
	c.run(time.Minute)
	c.agreed.term, c.agreed.furthest.Applied = 0, 0
	for _, n := range c.nodes[:3] {
		n.start()
	}
	c.try("held")
}

// The log could be the last copy of the first cluster's locks, and its clock and version are not those of the second.
func TestRemovedFromAnotherCluster(t *testing.T) {
	c := startShrunk(t)
	c.foundAgain()
	n := c.nodes[3]
	n.start()
	identity := n.engine().ID
	c.run(8 * failureTimeout)
	if s := n.status(); n.engine().ID != identity || !strings.Contains(s.Reason, "--discard-log") {
		t.Errorf("it has discarded its log, or does not say what to do: %+v", s)
	}
}

// One member that the removed node knows is enough to recognize the cluster.
func TestRejoinAfterDisksWereReplaced(t *testing.T) {
	c := startShrunk(t)
	for _, n := range c.nodes[:2] {
		n.kill()
		n.loseDisk()
		c.restart(n.peers, n.id)
		c.wantMembers(0, 1, 2)
	}
	c.restart(listOf(0, 1, 2, 3), 3)
	c.wantGuestsAndMembers(1, 0, 1, 2)
}

// With the clock of the discarded log, the node would take all leases of the new cluster for expired.
func TestDiscardForgetsTheClock(t *testing.T) {
	c := startShrunk(t)
	c.foundAgain()
	n := c.nodes[3]
	name, content := n.lastFile()
	const filler = "unused by stile\n"
	written, _, _ := bytes.Cut(content, []byte(filler))
	n.disk.files.Put(name, written[:len(written)-len(filler)]) // written may end with a part of the filler
	n.disk.damaged = true
	c.restart(listOf(0, 1, 2, 3), 3, 2, 1, 0)
	c.wantMembers(0, 1, 2, 3)
	active := c.serving().proc
	_, err := active.member.HandOff(active.clock(), 3)
	n.must(err)
	c.run(3 * failureTimeout)
	if c.serving() != n || c.try("held") != 0 {
		t.Error("the node is not active, or has granted a lock that is held")
	}
}
