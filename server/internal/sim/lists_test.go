package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// slip is a change from the list 0, 1, 2 after which not all running nodes have the new list.
type slip struct {
	newList []int
	oldList []int // the nodes that still have it, whether they were removed or forgotten
}

func (s slip) String() string {
	return fmt.Sprintf("new list %v, old list on %v", s.newList, s.oldList)
}

// slips has each place of a removed node and of the new node 3, and each node that can be forgotten.
func slips() (all []slip) {
	for _, removed := range []int{-1, 0, 1, 2} {
		kept := slices.DeleteFunc([]int{0, 1, 2}, func(id int) bool { return id == removed })
		lists := [][]int{kept}
		for at := range len(kept) + 1 {
			lists = append(lists, slices.Insert(slices.Clone(kept), at, 3))
		}
		for _, list := range lists {
			for _, forgotten := range kept {
				all = append(all, slip{list, []int{forgotten}})
				if removed >= 0 {
					all = append(all, slip{list, []int{forgotten, removed}})
				}
			}
			if removed >= 0 {
				all = append(all, slip{list, []int{removed}})
			}
		}
	}
	return all
}

// start returns the cluster at rest, with the lock "held". The nodes with the old list start last.
func (s slip) start(t *testing.T, seed uint64) *world {
	w := newWorld(t, seed, 4, func(p *plan) { p.sync, p.failback = true, time.Second })
	for _, id := range s.newList {
		if !slices.Contains(s.oldList, id) {
			w.nodes[id].peers = listOf(s.newList...)
			w.nodes[id].start()
		}
	}
	w.try("held")
	for _, id := range s.oldList {
		w.nodes[id].peers = listOf(0, 1, 2)
		w.nodes[id].start()
	}
	w.run(7 * failureTimeout)
	if w.counts["another node is active too: merging its lock table"] > 0 {
		t.Error("a node with the old list has become active beside another one")
	}
	s.wantOneActive(w)
	return w
}

// wantOneActive checks that one node serves, and has the lock. That is no removed node, unless a kept node still lists it.
func (s slip) wantOneActive(w *world) {
	w.t.Helper()
	active := w.serving()
	if active == nil {
		w.t.Fatal("no node serves")
	}
	w.roles(active.id)
	if !strings.Contains(active.table(), "held") {
		w.t.Error("the lock is lost")
	}
	forgotten := slices.ContainsFunc(s.oldList, func(id int) bool { return slices.Contains(s.newList, id) })
	if !forgotten && !slices.Contains(s.newList, active.id) {
		w.t.Errorf("the removed node %d is active", active.id)
	}
}

// pairs returns each two nodes that run.
func (w *world) pairs() (all [][2]int) {
	alive := w.alive()
	for i, a := range alive {
		for _, b := range alive[:i] {
			all = append(all, [2]int{a.id, b.id})
		}
	}
	return all
}

// splitAndMerge lets each node become active, and heals the network.
func (s slip) splitAndMerge(w *world) {
	w.t.Helper()
	for _, pair := range w.pairs() {
		w.split(pair[0], pair[1])
	}
	w.run(3*failureTimeout + w.between(0, failureTimeout))
	if w.sides() != len(w.alive()) {
		w.t.Fatalf("only %d nodes are active", w.sides())
	}
	w.healAll()
	w.run(8 * failureTimeout)
	s.wantOneActive(w)
}

func TestActiveNodesWithDifferentListsMerge(t *testing.T) {
	for _, s := range slips() {
		t.Run(s.String(), func(t *testing.T) {
			t.Parallel()
			s.splitAndMerge(s.start(t, 1))
		})
	}
}

// Node 3 wins against node 1, node 1 against node 2, and node 2 against node 3. With some seeds, each has begun to
// fetch the table of the next before it is asked for its own.
func TestActiveNodesThatYieldInACircleMerge(t *testing.T) {
	s := slip{newList: []int{3, 1, 2}, oldList: []int{2}}
	for seed := range uint64(40) {
		w := s.start(t, seed)
		w.plan.latency = 20 * time.Millisecond
		s.splitAndMerge(w)
	}
}

func TestNodesWithDifferentListsElectOne(t *testing.T) {
	for _, s := range slips() {
		t.Run(s.String(), func(t *testing.T) {
			t.Parallel()
			w := s.start(t, 1)
			w.serving().kill()
			terms := len(w.terms)
			w.run(failureTimeout / 2)
			if elected := len(w.terms) - terms; elected != 1 {
				t.Errorf("%d nodes have become active", elected)
			}
			s.wantOneActive(w)
		})
	}
}

// The removed node 0 asks node 1 for its table through node 2, before it knows that node 1 doesn't list it.
func TestMergeTurnsAroundWhenTheListIsKnown(t *testing.T) {
	s := slip{newList: []int{1, 2}, oldList: []int{0}}
	w := newWorld(t, 1, 3)
	w.split(0, 1)
	w.split(0, 2)
	w.nodes[1].peers, w.nodes[2].peers = listOf(s.newList...), listOf(s.newList...)
	w.startAll()
	w.run(3 * failureTimeout)
	w.nodes[0].acquire("held", "")
	w.heal(0, 2)
	w.until("node 0 begins a merge", func() bool { return w.counts["another node is active too: merging its lock table"] > 0 })
	w.heal(0, 1)
	w.run(8 * failureTimeout)
	s.wantOneActive(w)
}

// Nodes 0 and 1 restart without the removed node 2, and take the table that both have for the common one.
func TestMergeWithAnotherListHasAllGrants(t *testing.T) {
	w := startCluster(t, 1, 3)
	w.run(2 * failureTimeout)
	w.split(0, 2)
	w.split(1, 2)
	for _, n := range w.nodes[:2] {
		n.kill()
		n.peers = listOf(0, 1)
	}
	w.nodes[0].start()
	w.nodes[1].start()
	w.run(3 * failureTimeout)
	w.nodes[0].acquire("held", "")
	w.run(4 * failureTimeout)
	w.split(0, 1)
	w.heal(1, 2)
	w.run(4 * failureTimeout)
	w.nodes[0].kill()
	if active := w.serving(); !strings.Contains(active.table(), "held") {
		t.Errorf("node %d serves without the lock", active.id)
	}
}

// The kept nodes restart, so only the new node 0 and the removed node 3 have the table.
func TestNewNodeIsElectedBeforeARemovedOne(t *testing.T) {
	w := newWorld(t, 1, 4)
	for id, n := range w.nodes {
		n.peers = listOf(1, 2, 0)
		if id == 3 {
			n.peers = listOf(3, 1, 2)
		}
		n.start()
	}
	w.run(3 * failureTimeout)
	w.roles(1)
	for _, n := range w.nodes[1:3] {
		n.kill()
		n.start()
	}
	w.run(3 * failureTimeout)
	w.roles(0)
}

// Node 1 restarts, and the removed node 0 can't dial it. So node 1 only hears from node 2 that some other node is active.
func TestNodeWaitsForAnActiveNodeThatItDoesNotKnow(t *testing.T) {
	w := startCluster(t, 1, 3)
	w.split(0, 1)
	for _, n := range []*node{w.nodes[2], w.nodes[1]} {
		n.kill()
		n.peers = listOf(1, 2)
		n.start()
		w.run(8 * failureTimeout)
	}
	if p := w.nodes[1].proc; p.mode != contract.Hold || len(w.terms) != 1 {
		t.Errorf("node 1 is in mode %v, and %d nodes have become active", p.mode, len(w.terms))
	}
	w.nodes[0].kill()
	w.run(2 * failureTimeout)
	w.roles(2)
}

func TestRemovedNodeLeavesTheStatusWhenItStops(t *testing.T) {
	w := slip{newList: []int{3, 1, 2}, oldList: []int{0}}.start(t, 1)
	for _, want := range []int{3, 2} {
		for _, n := range w.nodes[1:] {
			if peers := n.status().Peers; len(peers) != want {
				t.Errorf("node %d shows %+v, want %d peers", n.id, peers, want)
			}
		}
		w.crash(w.nodes[0])
		w.run(2 * failureTimeout)
	}
}

// The ends of a chain of four nodes are both active. They can't merge, but each hears of the other's epochs.
func TestEpochsKeepToTheClockInAChain(t *testing.T) {
	w := startCluster(t, 1, 4)
	for _, pair := range [][2]int{{0, 1}, {0, 3}, {1, 2}, {2, 3}} {
		w.split(pair[0], pair[1])
	}
	w.run(3 * failureTimeout)
	w.heal(2, 3)
	for range 60 {
		w.run(time.Second + moment)
		if w.sides() != 2 {
			t.Fatalf("%d nodes are active", w.sides())
		}
		w.await(moment, func() string { return when(!w.served(), "no node serves") })
	}
	for _, n := range w.nodes {
		if lead := time.Duration(n.taken)*time.Second - w.plan.wall - w.now; lead > 30*time.Second {
			t.Errorf("the epoch of node %d is %v ahead of the clock", n.id, lead)
		}
	}
	for _, id := range []int{0, 1} {
		if problems := w.nodes[id].status().Problems; len(problems) != 1 || !strings.Contains(problems[0], "is active too") {
			t.Errorf("node %d has the problems %q", id, problems)
		}
	}
	w.healAll()
	w.until("the tables are merged", func() bool { return w.sides() == 1 })
	w.run(moment)
	if mode := w.nodes[0].proc.mode; mode != contract.Serve {
		t.Errorf("after the merge, the active node is in mode %v", mode)
	}
	w.run(10 * time.Second)
	if problems := w.nodes[0].status().Problems; len(problems) > 0 {
		t.Errorf("after the merge, the active node has the problems %q", problems)
	}
}
