package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// twoSides returns two active nodes without a link.
func twoSides(t *testing.T, nodes int) (w *world, receiver, sender *node) {
	w = startCluster(t, 1, nodes)
	for id := 1; id < nodes; id++ {
		w.split(0, id)
	}
	w.run(2 * time.Second)
	return w, w.nodes[0], w.nodes[1]
}

// takeOffer holds back the offer of node 1, and returns its parts.
func (w *world) takeOffer() (parts [][]byte) {
	sender := w.nodes[1]
	sender.muteTo(0, true)
	w.heal(0, 1)
	w.offered()
	for {
		part, ok, _ := sender.proc.member.Next(0, 64<<10, nil)
		if !ok {
			return parts
		}
		parts = append(parts, part)
	}
}

// A merge extends a lease by its own duration, and not once more by the time that the lease was on its way.
func TestSlowMergeCountsLeasesDown(t *testing.T) {
	w, receiver, sender := twoSides(t, 2)
	for i := range 150 {
		sender.acquire(fmt.Sprintf("%0250d", i), "") // for 30 s
	}
	ends := w.now + 30*time.Second
	parts := w.takeOffer()
	began := w.now
	for i, part := range parts {
		if i > 0 {
			w.run(failureTimeout / 2)
		}
		receiver.proc.member.Receive(receiver.proc.clock(), 1, part)
	}
	ends += w.now - began
	w.run(moment)
	w.roles(0)
	for _, c := range receiver.proc.grants() {
		if (c.until - ends).Abs() > heartbeat {
			t.Fatalf("after a merge of %d parts, a lease ends at %v, want %v", len(parts), c.until, ends)
		}
	}
}

// The receiver is gone, so the sender serves again. The node between them must get no rows of the table that now changes.
func TestOfferEndsWithItsMerge(t *testing.T) {
	w, receiver, sender := twoSides(t, 3)
	sender.hold("held")
	sender.muteTo(2, true)
	w.heal(0, 2)
	w.offered()
	receiver.kill()
	w.until("the sender serves again", func() bool { return w.serving() == sender })
	sender.muteTo(2, false)
	w.run(time.Second)
	if w.parts[1] > 0 {
		t.Errorf("%d parts were sent", w.parts[1])
	}
}

// The sender restarts when a part of its offer has arrived. The permits in that part are not merged with the next offer,
// because nobody knows which other holders they had.
func TestSecondOfferReplacesTheFirst(t *testing.T) {
	w, receiver, sender := twoSides(t, 2)
	for i := range 100 {
		sender.ask(request{op: protocol.OpAcquire, key: fmt.Sprintf("%0250d", i), share: 2, lease: time.Hour})
	}
	parts := w.takeOffer()
	receiver.proc.member.Receive(receiver.proc.clock(), 1, parts[0])
	receiver.proc.pause(4 * time.Second)
	sender.kill()
	sender.mute = 0
	sender.start()
	w.run(4*time.Second + failureTimeout)
	w.wantHeld()
}

// No client does anything after the merge, so only the merge itself can send its last changes to the standbys.
func TestStandbysGetTheEndOfAMergeAtOnce(t *testing.T) {
	w := startCluster(t, 1, 3)
	w.nodes[0].hold("held")
	w.split(2, 0)
	w.split(2, 1)
	w.run(2 * time.Second)
	w.nodes[2].muteTo(0, true)
	w.healAll()
	w.run(failureTimeout / 2) // the receiver takes its epoch meanwhile
	w.nodes[2].muteTo(0, false)
	w.until("the first node serves again", func() bool { return w.serving() == w.nodes[0] })
	w.run(moment)
	w.same(0, 1)
}
