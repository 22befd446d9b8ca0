package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// change is a cluster whose lists change while a lock is held.
type change struct{ *world }

func startChange(t *testing.T, nodes int, ids ...int) change {
	c := change{newWorld(t, 1, nodes, majority)}
	for _, id := range ids {
		c.nodes[id].peers = listOf(ids...)
		c.nodes[id].start()
	}
	c.try("held")
	c.run(failureTimeout)
	return c
}

// stop ends a node as SIGTERM does, and checks that the others serve without it.
func (c change) stop(id int) {
	c.t.Helper()
	p := c.nodes[id].proc
	p.stop()
	c.until("the node has stopped", func() bool { return p.dead })
	if c.run(2 * failureTimeout); c.serving() == nil {
		c.t.Fatalf("no node serves while node %d is down", id)
	}
}

// restart starts nodes with a list, one at a time, and waits until each is ready.
func (c change) restart(list contract.List, ids ...int) {
	c.t.Helper()
	for _, id := range ids {
		n := c.nodes[id]
		if n.proc != nil {
			c.stop(id)
		}
		n.peers = list
		n.start()
		c.until(fmt.Sprintf("node %d is ready", id), func() bool { return n.status().Complete })
	}
}

func (c change) wantMembers(ids ...uint8) {
	c.t.Helper()
	c.wantGuestsAndMembers(0, ids...)
}

func (c change) wantGuestsAndMembers(guests int, ids ...uint8) {
	c.t.Helper()
	c.run(8 * failureTimeout)
	e := c.serving().engine()
	var voters []uint8
	for _, id := range e.Voters {
		voters = append(voters, uint8(id&contract.MaxID))
	}
	if slices.Sort(voters); !slices.Equal(voters, ids) || len(e.Learners) != guests || c.try("held") != 0 {
		c.t.Errorf("the members are %v and the learners %v, want %v, %d learners and the lock", voters, e.Learners, ids, guests)
	}
}

// A StatefulSet starts the new pods, and restarts the old ones only when these are ready.
func TestScaleUpInOneStep(t *testing.T) {
	for _, all := range [][]int{{0, 1, 2, 3, 4}, {0, 1, 2, 3, 4, 5, 6}} {
		c := startChange(t, len(all), 0, 1, 2)
		c.restart(listOf(all...), all[3:]...)
		if voters := c.serving().engine().Voters; len(voters) != 3 {
			t.Errorf("%d nodes vote while the active node lists three", len(voters))
		}
		c.restart(listOf(all...), 2, 1, 0)
		c.wantMembers([]uint8{0, 1, 2, 3, 4, 5, 6}[:len(all)]...)
	}
}

func TestReplaceWithoutOutage(t *testing.T) {
	for removed := range 3 {
		c := startChange(t, 4, 0, 1, 2)
		stay := slices.Delete([]int{0, 1, 2}, removed, removed+1)
		c.nodes[3].peers = listOf(append(stay, 3)...)
		c.nodes[3].start() // it and the removed node don't know each other
		c.restart(c.nodes[3].peers, stay[1], stay[0])
		c.stop(removed)
		c.wantMembers(uint8(stay[0]), uint8(stay[1]), 3)
	}
}

// The nodes of highest priority go, so the role has to be moved to one that has the new list.
func TestShrinkByTwo(t *testing.T) {
	c := startChange(t, 5, 0, 1, 2, 3, 4)
	c.restart(listOf(2, 3, 4), 4, 3, 2)
	c.await(settleSoon, func() string {
		_, err := c.nodes[0].proc.member.HandOff(c.nodes[0].proc.clock(), 2)
		return when(err != nil, "the role does not move")
	})
	c.wantGuestsAndMembers(2, 2, 3, 4)
	c.stop(0)
	c.stop(1)
	c.wantMembers(2, 3, 4)
}

// A rollout ends only when all pods are ready, also those that leave. Their volumes outlast them.
func TestShrinkAndGrowAgain(t *testing.T) {
	c := startChange(t, 5, 0, 1, 2, 3, 4)
	c.restart(listOf(0, 1, 2), 2, 1, 0)
	c.wantGuestsAndMembers(2, 0, 1, 2)
	if !c.nodes[3].status().Complete || !c.nodes[4].status().Complete {
		t.Error("a node that has left is not ready")
	}
	c.stop(3)
	c.stop(4)
	c.wantMembers(0, 1, 2)
	c.restart(listOf(0, 1, 2, 3, 4), 3, 4, 2, 1, 0)
	c.wantMembers(0, 1, 2, 3, 4)
}

// The log of a node that was removed while it was down could be needed by another cluster.
func TestRemovedWhileDown(t *testing.T) {
	c := startChange(t, 5, 0, 1, 2, 3, 4)
	n := c.nodes[4]
	identity := n.engine().ID
	c.stop(4)
	c.restart(listOf(0, 1, 2, 3), 3, 2, 1, 0)
	c.wantMembers(0, 1, 2, 3)
	n.start()
	c.run(8 * failureTimeout)
	s := n.status()
	if n.engine().ID != identity || !strings.Contains(s.Reason, "--discard-log") || !slices.Contains(s.Problems, s.Reason) {
		t.Errorf("it has discarded its log, or does not say what to do: %+v", s)
	}
}

// A node that was started by mistake leaves no trace when it stops.
func TestGuestLeaves(t *testing.T) {
	c := startChange(t, 4, 0, 1, 2)
	c.restart(listOf(0, 1, 2, 3), 3)
	c.stop(3)
	c.wantMembers(0, 1, 2)
	if peers := c.serving().status().Peers; len(peers) != 2 {
		t.Errorf("the active node shows %+v", peers)
	}
}

// The nodes that stay elect an active node before the leaving nodes have dialed again.
func TestShrinkAtOnce(t *testing.T) {
	c := startChange(t, 5, 0, 1, 2, 3, 4)
	for _, n := range c.nodes[:3] {
		n.kill()
	}
	c.run(failureTimeout + heartbeat/2)
	for _, n := range c.nodes[:3] {
		n.peers = listOf(0, 1, 2)
		n.start()
	}
	c.wantGuestsAndMembers(2, 0, 1, 2)
}
