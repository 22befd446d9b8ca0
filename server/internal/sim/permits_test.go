package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// permit takes one of the permits of a semaphore, for an hour.
func (n *node) permit(nonce string, permits uint16) uint64 {
	r := n.ask(request{op: protocol.OpAcquire, key: "pool", nonce: nonce, share: permits, lease: time.Hour})
	n.s.await(settleSoon, func() string { return when(r.answer == nil, "no permit is granted") })
	return r.answer.token
}

// wantPermits demands that the first node is active, with exactly these holders of the semaphore.
func (w *world) wantPermits(want ...uint64) {
	w.t.Helper()
	w.roles(0)
	var holders []uint64
	for _, h := range w.nodes[0].proc.shardOf("pool").admit.Table.Holders([]byte("pool"), 10) {
		holders = append(holders, h.Token)
	}
	if slices.Sort(want); !slices.Equal(holders, want) {
		w.t.Errorf("the holders are %v, want %v", holders, want)
	}
}

// An absence leaves a node with an outdated table, which is merged when the node returns. The node grants nothing.
type absence struct {
	begin func(*world) (active *node)
	end   func(*world)
}

const awayFor = 15 * time.Second

var absences = map[string]absence{
	"a standby is paused while the active node restarts": {
		begin: func(w *world) *node {
			w.nodes[2].proc.pause(awayFor)
			return w.nodes[0]
		},
		end: func(w *world) {
			w.nodes[0].proc.stop()
			w.run(2 * time.Second)
			w.nodes[0].start()
		},
	},
	"a standby is cut off and takes over": {
		begin: func(w *world) *node {
			w.split(2, 0)
			w.split(2, 1)
			return w.nodes[0]
		},
		end: (*world).healAll,
	},
	"the first node is paused": {
		begin: func(w *world) *node {
			w.nodes[0].proc.pause(awayFor)
			return w.nodes[1]
		},
		end: func(*world) {},
	},
}

// The absent node takes a permit for held, although its lease has ended and another client has got it.
func TestDeadPermitEvictsNobody(t *testing.T) {
	for name, away := range absences {
		for _, nonce := range []string{"", "dead"} {
			for _, sync := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, nonce %q, sync %t", name, nonce, sync), func(t *testing.T) {
					w := startCluster(t, 1, 3, func(p *plan) { p.sync, p.failback = sync, time.Second })
					oldest := w.nodes[0].permit("oldest", 2)
					w.run(5 * time.Second)
					dead := w.nodes[0].permit(nonce, 2)
					// An offer leaves out a permit that its receiver is known to have had for a second. The absence must begin
					// so soon that the failure timeout ends before that second does.
					w.run(moment)
					active := away.begin(w)
					w.run(3 * time.Second)
					active.keep("pool", dead, time.Second)
					newest := active.permit("newest", 2)
					away.end(w)
					w.run(awayFor)
					w.wantPermits(oldest, newest)
					if w.nodes[0].status().Conflicts == 0 {
						t.Error("no merge has met the dead permit")
					}
				})
			}
		}
	}
}

// Both sides grant a permit. The other side has an old copy of a permit that has ended, and it stays ended.
func TestOldCopyOfAPermitChangesNothing(t *testing.T) {
	w := startCluster(t, 1, 2)
	first, second := w.nodes[0], w.nodes[1]
	dead := first.permit("dead", 3)
	old := first.permit("old", 3)
	w.run(5 * time.Second)
	w.split(0, 1)
	first.keep("pool", dead, time.Second)
	w.run(3 * time.Second)
	ours := first.permit("ours", 3)
	theirs := second.permit("theirs", 3)
	w.healAll()
	w.run(5 * time.Second)
	w.wantPermits(old, ours, theirs)
}

// The first node was paused. Its link breaks when the offer has brought the new holder, but has not yet named an old one.
func TestInterruptedOfferEvictsNobody(t *testing.T) {
	w := startCluster(t, 1, 2)
	first, sender := w.nodes[0], w.nodes[1]
	want := []uint64{first.permit("first", 3)}
	gone := first.permit("gone", 3) // the new holder gets its place in memory, which the offer reads first
	others := make([]uint64, 900)
	for i := range others {
		others[i] = first.ask(request{op: protocol.OpAcquire, key: fmt.Sprintf("%030d", i%30), share: 100, lease: time.Hour}).answer.token
	}
	want = append(want, first.permit("old", 3))
	first.release("pool", gone)
	dead := first.permit("dead", 3)
	w.run(5 * time.Second)
	first.proc.pause(awayFor)
	w.run(3 * time.Second)
	sender.keep("pool", dead, time.Second)
	want = append(want, sender.permit("new", 3))
	for i, token := range others {
		sender.keep(fmt.Sprintf("%030d", i%30), token, time.Hour)
	}
	w.tap = func(from, to *node, payload []byte) {
		w.note(from, to, payload)
		if w.parts[1] == 5 {
			sender.muteTo(0, true)
		}
	}
	w.until("a merge is interrupted", func() bool { return w.counts["merge interrupted"] > 0 })
	w.tap = w.note
	sender.muteTo(0, false)
	w.run(30 * time.Second)
	w.wantPermits(want...)
}
