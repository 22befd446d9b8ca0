package sim

import (
	"fmt"
	"testing"
	"time"
)

// These tests follow sync-mode.md 5. In each of them, a node that exits without a foreign table fails the run.

// startInAnyOrder starts all nodes within the time.
func (w *world) startInAnyOrder(within Time) {
	for _, n := range w.nodes {
		w.restart(n, w.between(0, within))
	}
	w.run(within)
}

func TestForeignTableStaysOut(t *testing.T) {
	for seed := range uint64(24) {
		id, ofCluster, together := int(seed%3), seed&4 != 0, seed&8 != 0
		t.Run(fmt.Sprintf("seed %d, n%d, of a cluster %t, all restart %t", seed, id, ofCluster, together), func(t *testing.T) {
			w := startCluster(t, seed, 3, inSync)
			w.nodes[0].hold("lock")
			w.run(3 * time.Second)
			n := w.nodes[id]
			n.kill()
			if together {
				w.allDown((*node).powerOff)
			}
			n.takeForeignTable(map[bool]int{false: 1, true: 2}[ofCluster])
			w.startInAnyOrder(failureTimeout / 2)
			w.servesAfter(0, failureTimeout)
			w.run(2 * failureTimeout)
			w.wantHeld("lock")
			if n.proc != nil || len(n.copiesOnDisk()) != 1 {
				t.Errorf("the node runs: %t; its files have %v", n.proc != nil, n.copiesOnDisk())
			}
			n.discardForeignTable()
			w.run(2 * failureTimeout)
			w.wantHeld("lock")
		})
	}
}

// The new nodes may begin without the first one, and grant a lock. The first node loses power at any step of joining them.
func TestFromOneNodeToThree(t *testing.T) {
	for seed := range uint64(30) {
		w := newWorld(t, seed, 3, inSync)
		first := w.nodes[0]
		first.peers = elsewhere(0)
		first.start()
		w.servesAfter(0, failureTimeout)
		first.hold("old")
		first.kill()
		first.peers = nil
		w.nodes[1].start()
		w.nodes[2].start()
		w.servesAfter(0, 2*failureTimeout).hold("new")
		w.run(heartbeat)
		first.start()
		first.disk.flushesHang = w.now + Time(seed%2)*failureTimeout
		w.run(w.between(0, 2*heartbeat))
		first.powerOff()
		first.disk.repair()
		first.start()
		w.run(3 * failureTimeout)
		w.wantHeld("new", "old")
		w.same(0, 1, 2)
	}
}

func TestChangeOfAllAddresses(t *testing.T) {
	for seed := range uint64(20) {
		w := newWorld(t, seed, 3, inSync)
		for _, n := range w.nodes {
			n.peers = elsewhere(0, 1, 2)
		}
		w.startAll()
		w.servesAfter(0, 2*failureTimeout).hold("lock")
		w.run(heartbeat)
		w.allDown((*node).powerOff)
		for _, n := range w.nodes {
			n.peers = nil
		}
		w.startInAnyOrder(pick(w.Sim, moment, 5*time.Second, 2*peerWait))
		w.run(3 * failureTimeout)
		w.wantHeld("lock")
		w.same(0, 1, 2)
	}
}

// The table comes from a single node, so the cluster that begins anew has another identity.
func TestNodeOutlivesTheDisksOfAllPeers(t *testing.T) {
	w := newWorld(t, 1, 3, inSync)
	first := w.nodes[0]
	first.peers = elsewhere(0)
	first.start()
	w.servesAfter(0, failureTimeout).hold("old")
	first.kill()
	first.peers = nil
	w.startAll()
	w.run(3 * failureTimeout)
	w.allDown((*node).kill)
	for _, n := range w.nodes[:2] {
		n.loseDisk()
		n.start()
	}
	w.servesAfter(0, 2*failureTimeout).hold("new")
	w.run(heartbeat)
	w.nodes[2].start()
	w.run(3 * failureTimeout)
	w.wantHeld("new", "old")
	w.same(0, 1, 2)
}

// The unused table has the latest term, and wins the election. It has begun before the cluster, so none of its gaps has the
// cluster's term.
func TestTableOfAnotherOriginReplacesNone(t *testing.T) {
	w := newWorld(t, 1, 3, inSync)
	last := w.nodes[2]
	runAlone := func() {
		last.peers = elsewhere(2)
		last.start()
		w.servesAfter(0, failureTimeout)
		w.run(3 * time.Second)
		last.kill()
		last.peers = nil
	}
	runAlone()
	unused := last.disk.files
	last.loseDisk()
	w.startAll()
	w.servesAfter(0, 2*failureTimeout).hold("lock")
	w.run(3 * time.Second)
	w.allDown((*node).kill)
	last.loseDisk()
	last.disk.files = unused
	runAlone()
	w.startAll()
	w.run(3 * failureTimeout)
	w.wantHeld("lock")
}
