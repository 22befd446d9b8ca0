package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// pastKeys are enough for an offer of several parts, whether they are held or released.
const pastKeys = 1000

// makePast takes many locks, and releases half of them.
func (n *node) makePast() {
	for i := range 2 * pastKeys {
		key := fmt.Sprint("past", i)
		if token := n.hold(key); i%2 == 0 {
			n.release(key, token)
		}
	}
}

// hiccup pauses the first node until the second has taken over and has granted a key. It returns the number of parts in
// the offer that follows.
func (w *world) hiccup(key string) int {
	before := w.parts[1]
	w.nodes[0].proc.pause(2 * time.Second)
	w.run(1800 * time.Millisecond)
	w.nodes[1].hold(key)
	w.run(2 * time.Minute) // or the first node would count as one that keeps stalling
	if w.serving() != w.nodes[0] || !strings.Contains(w.nodes[0].table(), key) {
		w.t.Errorf("the first node does not serve with the lock %s", key)
	}
	return w.parts[1] - before
}

func TestOfferHasOnlyWhatItsReceiverMissed(t *testing.T) {
	for name, leave := range map[string]func(w *world, last *node){
		"has died":  func(_ *world, last *node) { last.kill() },
		"is silent": func(_ *world, last *node) { last.proc.pause(forever) },
		"was never seen by these processes": func(w *world, last *node) {
			for _, n := range w.nodes {
				n.kill()
			}
			for _, n := range w.nodes[:last.id] {
				n.start()
			}
		},
	} {
		for _, nodes := range []int{3, 5} {
			t.Run(fmt.Sprintf("the last of %d nodes %s", nodes, name), func(t *testing.T) {
				t.Parallel()
				w := startCluster(t, 1, nodes)
				leave(w, w.nodes[nodes-1])
				w.run(5 * time.Second)
				w.nodes[0].makePast()
				w.run(5 * time.Second)
				for _, key := range []string{"first", "second"} {
					if parts := w.hiccup(key); parts != 1 {
						t.Errorf("the %s offer has %d parts", key, parts)
					}
				}
			})
		}
	}
}

// The first node restarts, and gets an old table from a node that was away. What its last process had counts for nothing,
// whether the sender sees the new process or not.
func TestRestartedReceiverGetsAllThatItLacks(t *testing.T) {
	for name, meets := range map[string]int{"direct": 0, "relayed": 2} {
		t.Run(name, func(t *testing.T) {
			w := startCluster(t, 1, 3, func(p *plan) { p.failback = time.Second })
			first := w.nodes[0]
			released := first.hold("released")
			w.run(5 * time.Second)
			w.split(2, 0)
			w.split(2, 1)
			first.release("released", released)
			first.hold("held")
			w.run(5 * time.Second)
			first.kill()
			w.split(0, 1)
			w.heal(0, 2)
			first.start()
			w.run(8 * time.Second)
			w.heal(1, meets)
			w.run(5 * time.Second)
			if table := first.table(); !strings.Contains(table, "held") || strings.Contains(table, "released") {
				t.Errorf("the first node has %s", table)
			}
		})
	}
}

// The first node restarts, and loses its link before the snapshot has arrived.
func TestReceiverThatWasSeenEmptyGetsAllGrants(t *testing.T) {
	w := startCluster(t, 1, 2)
	first, second := w.nodes[0], w.nodes[1]
	first.hold("old")
	w.run(5 * time.Second)
	first.kill()
	w.run(3 * time.Second)
	second.muteTo(0, true)
	first.start()
	w.run(2 * heartbeat)
	w.split(0, 1)
	second.muteTo(0, false)
	w.until("the first node is active", first.proc.active)
	w.healAll()
	w.run(5 * time.Second)
	w.wantHeld("old")
}

// The offer does not arrive, so its sender steps down with its changes, and waits for a later merge.
func TestDivergedStandbyOffersItsChanges(t *testing.T) {
	w := startCluster(t, 1, 2)
	sender := w.nodes[1]
	w.split(0, 1)
	w.run(2 * time.Second)
	sender.hold("held")
	sender.muteTo(0, true)
	w.heal(0, 1)
	w.until("the sender has stepped down", func() bool { return !sender.proc.active() })
	w.run(5 * time.Second)
	sender.muteTo(0, false)
	w.run(time.Minute)
	w.wantHeld("held")
}

// A release travels from the last node to the second in one merge, and on to the first in another.
func TestOfferHasAReleaseFromAMerge(t *testing.T) {
	for _, nonce := range []string{"", "n"} {
		w := startCluster(t, 1, 3)
		token := w.nodes[0].acquire("released", nonce) // for 30 s
		w.run(3 * time.Second)
		w.split(2, 0)
		w.split(2, 1)
		w.run(2 * time.Second)
		w.nodes[2].release("released", token)
		w.run(4 * time.Second)
		w.split(0, 1)
		w.run(2 * time.Second)
		w.heal(1, 2)
		w.run(2 * time.Second)
		w.healAll()
		w.run(3 * time.Second)
		w.wantHeld()
	}
}

// churn takes and releases one key again and again, ten times a second.
func (n *node) churn(key string, times int) {
	for range times {
		n.release(key, n.acquire(key, fmt.Sprint("churn", len(n.s.requests))))
		n.s.run(100 * time.Millisecond)
	}
}

func (p *process) finished() (count int) {
	for _, sh := range p.shards {
		count += sh.admit.Table.Finished()
	}
	return count
}

// The first node has passed its limit, and the release of the other side is older than all that it keeps.
func TestOldReleaseOfAReturningNodeCounts(t *testing.T) {
	w := startCluster(t, 1, 2, func(p *plan) { p.keepFinished = 200 })
	token := w.nodes[0].ask(request{op: protocol.OpAcquire, key: "released", lease: time.Hour}).answer.token
	w.run(5 * time.Second)
	w.split(0, 1)
	w.run(3 * time.Second)
	w.nodes[1].release("released", token)
	w.nodes[0].churn("busy", 400)
	w.healAll()
	w.run(5 * time.Second)
	w.wantHeld()
}

// The last node is away for long. The others keep its releases up to their limit, also if all are of one key. Then they
// forget the oldest, even when an offer brings these back.
func TestReleasesForAnAbsentNodeAreBounded(t *testing.T) {
	const limit = 500
	w := startCluster(t, 1, 4, func(p *plan) { p.keepFinished, p.slowBandwidth, p.chunk = limit, 3<<10, 512 })
	first := w.nodes[0]
	w.nodes[3].kill()
	first.churn("busy", limit)
	w.run(time.Minute)
	if kept := first.proc.finished(); kept != limit {
		t.Errorf("%d of %d releases are kept", kept, limit)
	}
	first.churn("busy", limit)
	token := first.hold("busy")
	w.run(time.Minute)
	w.split(1, 0)
	w.split(1, 2)
	w.run(3 * time.Second)
	first.release("busy", token)
	first.churn("busy", limit/5)
	w.run(time.Minute)
	w.slow[w.way(1, 2)] = w.now + 20*time.Second // so the merge takes seconds
	w.heal(1, 2)
	w.run(20 * time.Second)
	w.healAll()
	w.run(10 * time.Second)
	w.wantHeld()
	for _, n := range w.alive() {
		if kept := n.proc.finished(); kept > limit || kept < limit/2 {
			t.Errorf("n%d keeps %d releases, and its limit is %d", n.id, kept, limit)
		}
	}
}

// A standby gets an old release in a snapshot, after the first node last had its table.
func TestOfferHasAReleaseFromASnapshot(t *testing.T) {
	w := startCluster(t, 1, 3)
	token := w.nodes[0].hold("released")
	w.run(5 * time.Second)
	w.split(2, 0)
	w.split(2, 1)
	w.run(3 * time.Second)
	w.nodes[2].release("released", token)
	w.nodes[0].hold("held") // so the standby can't continue from the fork point
	w.run(5 * time.Second)
	w.split(0, 1)
	w.heal(1, 2)
	w.until("the standby has the release", func() bool { return !strings.Contains(w.nodes[1].table(), "released") })
	if w.nodes[1].proc.active() {
		t.Fatal("the standby has taken over instead")
	}
	w.nodes[2].kill()
	w.run(3 * time.Second)
	w.heal(0, 1)
	w.run(5 * time.Second)
	w.wantHeld("held")
}

// The standby's heartbeats arrive, and show that it lacks a change. So that change is in the offer, however old it is.
func TestOfferHasWhatAStandbyWithoutDataMissed(t *testing.T) {
	w := startCluster(t, 1, 2)
	first, second := w.nodes[0], w.nodes[1]
	first.kill()
	w.run(time.Second)
	first.start()
	w.run(5 * time.Second)
	second.muteTo(0, true)
	second.hold("missed")
	w.run(5 * time.Second)
	w.split(0, 1)
	w.until("the first node is active", first.proc.active)
	second.muteTo(0, false)
	w.heal(0, 1)
	w.run(2 * time.Second)
	if !strings.Contains(first.table(), "missed") {
		t.Errorf("the first node has %q", first.table())
	}
}

// While all nodes are there, they keep a release only for as long as its client may need it.
func TestReleasesThatAllNodesHaveAreForgotten(t *testing.T) {
	w := startCluster(t, 1, 3)
	w.nodes[0].churn("busy", 50)
	w.run(2 * rememberFinished)
	w.nodes[0].churn("busy", 1)
	for _, n := range w.nodes {
		if kept := n.proc.finished(); kept > 1 {
			t.Errorf("n%d keeps %d releases", n.id, kept)
		}
	}
}
