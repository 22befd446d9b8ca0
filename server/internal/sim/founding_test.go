package sim

import (
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// The first node waits until every listed node runs with the same list. No other node founds the cluster.
func TestFounderWaitsForEqualLists(t *testing.T) {
	w := newWorld(t, 1, 4, majority)
	log := w.watchLog()
	for _, n := range w.nodes[:3] {
		n.peers = listOf(0, 1, 2)
	}
	last := w.nodes[2]
	last.peers = nil
	for _, n := range w.nodes[:3] {
		n.start()
	}
	w.run(2 * failureTimeout)
	w.nodes[1].kill()
	last.kill()
	last.peers = listOf(0, 1, 2)
	last.start()
	w.run(2 * failureTimeout)
	log.want("formed a new cluster")
	w.nodes[1].start()
	w.run(failureTimeout)
	log.want("formed a new cluster", "n0: INFO formed a new cluster peers="+listOf(0, 1, 2).String())
}

// After --force-new-cluster, the survivor shows no locks until all listed nodes run. Then it is the only member until the
// others have the locks (quorum.md 5).
func TestSurvivorFoundsAlone(t *testing.T) {
	c := startChange(t, 3, 0, 1, 2)
	c.powerOffAll()
	survivor := c.nodes[1]
	survivor.must(survivor.forceNewCluster())
	survivor.start()
	c.run(2 * failureTimeout)
	if role, table := survivor.status().Role, survivor.table(); role != "joining" || strings.Contains(table, "held") {
		t.Errorf("before all listed nodes run, the survivor is %s, and shows the locks %q", role, table)
	}
	c.startEmpty(survivor.peers, 0, 2)
	c.until("the cluster is founded", func() bool { return len(survivor.engine().Voters) > 0 })
	if e := survivor.engine(); !slices.Equal(e.Voters, []uint64{e.ID}) || len(e.Learners) != 2 {
		t.Errorf("the cluster begins with %+v", e)
	}
	c.wantMembers(0, 1, 2)
}

// The survivor does not wait for an old node that it no longer lists, although that node has a log.
func TestSurvivorDoesNotWaitForAGuest(t *testing.T) {
	w := startCluster(t, 1, 4, majority, longLog)
	held := w.fill(30)
	w.run(moment) // until all nodes have the last lock
	w.powerOffAll()
	survivor, guest := w.nodes[1], w.nodes[3]
	survivor.must(survivor.forceNewCluster())
	survivor.peers = listOf(0, 1, 2)
	survivor.start()
	guest.start()
	w.until("the old node is a guest", func() bool { return len(survivor.status().Peers) == 3 })
	w.startEmpty(survivor.peers, 0, 2)
	w.until("a node is active", func() bool { return w.serving() != nil })
	held()
}

// startEmpty starts nodes with new disks and with the list.
func (w *world) startEmpty(list contract.List, ids ...int) {
	for _, id := range ids {
		n := w.nodes[id]
		n.loseDisk()
		n.peers = list
		n.start()
	}
}
