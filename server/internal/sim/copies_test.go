package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

func inSync(p *plan) { p.sync = true }

// hold takes a key for an hour, and nobody renews it.
func (n *node) hold(key string) uint64 {
	r := n.ask(request{op: protocol.OpAcquire, key: key, nonce: "for-" + key, lease: time.Hour})
	n.s.await(settleSoon, func() string { return when(r.answer == nil, key+" is not granted") })
	return r.answer.token
}

// wantHeld demands that the only active node has exactly these keys.
func (w *world) wantHeld(keys ...string) {
	w.t.Helper()
	active := w.serving()
	if active == nil {
		w.t.Fatal("no node serves")
	}
	w.roles(active.id)
	var held []string
	for line := range strings.Lines(active.table()) {
		held = append(held, strings.Fields(line)[0])
	}
	if got, want := fmt.Sprint(held), fmt.Sprint(keys); got != want {
		w.t.Errorf("n%d holds %s, want %s", active.id, got, want)
	}
}

// The first node restarts with a late network, and serves with an empty table. Its peer is active by then, or is a
// standby that stands still.
func TestEmptyFirstNode(t *testing.T) {
	for _, peer := range []string{"active", "paused"} {
		for _, sync := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, sync %t", peer, sync), func(t *testing.T) {
				w := startCluster(t, 1, 2, func(p *plan) { p.sync = sync })
				first := w.nodes[0]
				first.hold("old")
				w.run(5 * time.Second)
				if peer == "paused" {
					w.nodes[1].proc.pause(4 * time.Second)
				}
				first.kill()
				if sync {
					first.loseDisk() // or it would wait for its peer
				}
				w.run(moment)
				w.startLate(first, 3*time.Second, false)
				w.run(2 * time.Second)
				first.hold("new")
				w.run(4 * time.Second)
				w.wantHeld("new", "old")
			})
		}
	}
}

// Only node 2 is in sync, and its link to the next node is too slow for the table.
func TestSlowDonorTakesOver(t *testing.T) { withAndWithoutDisks(t, slowDonorTakesOver) }

// withAndWithoutDisks runs a test in sync mode. Nodes that store their tables have further rules, which hide a fault in the others.
func withAndWithoutDisks(t *testing.T, test func(t *testing.T, mode func(*plan))) {
	t.Run("with disks", func(t *testing.T) { test(t, inSync) })
	t.Run("without", func(t *testing.T) { test(t, func(p *plan) { p.sync, p.mixed, p.forgets = true, true, true }) })
}

func slowDonorTakesOver(t *testing.T, mode func(*plan)) {
	w := startCluster(t, 1, 3, mode, func(p *plan) { p.slowBandwidth, p.chunk = 10<<10, 1024 })
	w.split(0, 1)
	w.run(3 * time.Second)
	var keys []string
	for i := range 300 {
		keys = append(keys, fmt.Sprintf("%0250d", i))
		w.nodes[0].ask(request{op: protocol.OpAcquire, key: keys[i], lease: time.Hour})
	}
	w.run(heartbeat)
	w.slow[w.way(2, 1)] = forever
	w.nodes[0].kill()
	w.run(2*failureTimeout + heartbeat)
	w.wantHeld(keys...)
}

// Node 2 has the table of a merge's loser, whose term is the latest. Node 1 is in sync when the winner dies.
func TestStandbyOfTheLoser(t *testing.T) { withAndWithoutDisks(t, standbyOfTheLoser) }

func standbyOfTheLoser(t *testing.T, mode func(*plan)) {
	w := startCluster(t, 1, 3, mode)
	released := w.nodes[0].hold("released")
	w.nodes[0].proc.pause(2 * time.Second)
	w.run(2*time.Second - moment)
	w.split(0, 2)
	w.run(3 * time.Second)
	w.nodes[0].hold("confirmed")
	w.nodes[0].release("released", released)
	w.run(heartbeat)
	w.nodes[0].kill()
	w.run(2 * time.Second)
	w.wantHeld("confirmed")
}

// A standby can't know that a table of two terms later includes its own. Its needless merge brings no lock back,
// although the node that has ended the lock has restarted since.
func TestOldTableBringsNothingBack(t *testing.T) {
	w := startCluster(t, 1, 3)
	released := w.nodes[0].hold("released")
	shortened := w.nodes[0].hold("shortened")
	w.nodes[0].hold("held")
	w.run(5 * time.Second)
	w.nodes[2].proc.pause(time.Minute)
	w.run(2 * time.Second)
	w.nodes[0].release("released", released)
	w.nodes[0].keep("shortened", shortened, time.Second)
	for _, n := range w.nodes[:2] {
		w.run(2 * rememberFinished)
		n.kill()
		w.run(2 * time.Second)
		n.start()
	}
	w.run(20 * time.Second)
	if w.counts["merged a standby's lock table"] != 1 {
		t.Errorf("the table of n2 was merged %d times", w.counts["merged a standby's lock table"])
	}
	w.wantHeld("held")
}

// A standby is cut off from the active node for long, and takes over before or after its link returns.
func TestAbsenceExtendsNoLease(t *testing.T) {
	for _, returns := range []bool{false, true} {
		w := startCluster(t, 1, 3)
		w.nodes[0].acquire("before", "") // for 30 s
		w.run(heartbeat)
		w.split(0, 1)
		w.run(2 * time.Second)
		w.nodes[0].acquire("during", "")
		w.run(20 * time.Second)
		if returns {
			w.heal(0, 1)
		}
		w.run(2 * time.Second)
		w.nodes[0].kill()
		w.run(5 * time.Second)
		w.wantHeld("before", "during")
		w.run(4 * time.Second)
		w.wantHeld()
	}
}

// The other side of a split has old copies of the winner's locks. They lengthen no lease, and undo no change.
func TestOldCopiesChangeNothing(t *testing.T) {
	w := startCluster(t, 1, 2)
	first := w.nodes[0]
	shortened := first.hold("shortened")
	first.acquire("unrenewed", "") // for 30 s
	w.run(5 * time.Second)
	for range 2 {
		w.split(0, 1)
		first.keep("shortened", shortened, time.Second)
		w.run(2 * time.Second)
		w.heal(0, 1)
		w.run(6 * time.Second)
		w.wantHeld("unrenewed")
	}
	w.run(9*time.Second + heartbeat)
	w.wantHeld()
}

// The standby starts and takes over while the active node is paused, which had seen it end.
func TestWakesBesideARestartedStandby(t *testing.T) {
	w := startCluster(t, 1, 2)
	first := w.nodes[0]
	w.nodes[1].kill()
	w.run(3 * time.Second)
	first.proc.pause(3 * time.Second)
	w.nodes[1].start()
	w.run(2 * time.Second)
	w.nodes[1].hold("k")
	waiting := first.ask(request{op: protocol.OpAcquire, key: "k", wait: protocol.NoQueue, lease: time.Hour})
	w.run(3 * time.Second)
	if waiting.answer == nil || waiting.answer.kind != protocol.OpTimeout {
		t.Errorf("the answer after the pause is %+v", waiting.answer)
	}
}

// A process exits after its job. The other side of a split knows it only as a waiter, and must not end its record.
func TestExitEndsNoRecordOfTheOtherSide(t *testing.T) {
	w := startCluster(t, 1, 2)
	first, second := w.nodes[0], w.nodes[1]
	c := &client{s: w.Sim, id: 1}
	earlier := first.hold("job")
	waiter := first.ask(request{op: protocol.OpAcquire, key: "job", nonce: c.tie() + "n", lease: time.Hour})
	w.run(heartbeat)
	w.split(0, 1)
	first.release("job", earlier)
	token := waiter.answer.token
	first.ask(request{op: protocol.OpFinish, key: "job", token: token, lease: time.Hour, value: recordOf(token)})
	w.run(2 * time.Second)
	second.proc.seeExit(c, c.tie(), 0)
	w.heal(0, 1)
	w.run(2 * time.Second)
	w.wantHeld("job")
}

// One side of a split brain grants a waiting acquire. On the other side its wait ends, and its client cancels it after that.
// The merge ends the grant only because of that cancel.
func TestCancelAfterTheWaitHasEnded(t *testing.T) {
	for _, cancels := range []bool{false, true} {
		w := startCluster(t, 1, 2)
		first := w.nodes[0].hold("k")
		w.nodes[0].ask(request{op: protocol.OpAcquire, key: "k", nonce: "waiter", wait: 2 * time.Second, lease: time.Hour})
		w.run(heartbeat)
		w.split(0, 1)
		w.nodes[0].release("k", first)
		w.run(5 * time.Second)
		want := []string{"k"}
		if cancels {
			w.nodes[1].ask(request{op: protocol.OpCancel, key: "k", nonce: "waiter"})
			want = nil
		}
		w.heal(0, 1)
		w.run(5 * time.Second)
		w.wantHeld(want...)
	}
}
