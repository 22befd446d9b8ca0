package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

func (w *world) wantModes(want ...contract.Mode) {
	for id, n := range w.nodes {
		if got := n.m.Status().Mode; got != want[id].String() {
			w.fatalf("node %d has the mode %s, want %v:\n%s", id, got, want[id], w.tail())
		}
	}
}

func TestAShutOutNodeServesOnlyAfterItHasALinkAgain(t *testing.T) {
	for _, durability := range []contract.Durability{usual().Durability, contract.Standbys, contract.Disk} {
		for out, want := range map[int][]contract.Mode{
			0: {contract.Refuse, contract.Serve, contract.Redirect},
			2: {contract.Serve, contract.Redirect, contract.Refuse},
		} {
			t.Run(fmt.Sprintf("%v/node %d", durability, out), func(t *testing.T) {
				w := running(t, 3, func(w *world) { w.cfg.Durability = durability })
				w.split(out, 0, 1, 2)
				w.nodes[out].m.ShutOut(w.now)
				if s := w.nodes[out].m.Status(); s.Role != contract.Standby.String() || s.Reason != whyShutOut {
					t.Errorf("after the notice the node is %s: %s", s.Role, s.Reason)
				}
				w.pass(time.Minute)
				w.wantModes(want...)

				w.heal(out, 0, 1, 2)
				w.pass(10 * time.Second)
				rejoined := slices.Clone(want)
				rejoined[out] = contract.Redirect
				w.wantModes(rejoined...)
				w.want(0, "another node is active too")
			})
		}
	}
}

// The first link of a node that is back may lead to another node that was shut out.
func TestNodesThatAreBackWaitForTheActiveNode(t *testing.T) {
	w := running(t, 3)
	for _, out := range []int{1, 2} {
		w.split(out, 0, 1, 2)
		w.nodes[out].m.ShutOut(w.now)
	}
	w.pass(10 * time.Second)
	w.heal(1, 2)
	w.until("peer connected")
	w.pass(w.cfg.FailureTimeout / 2)
	w.want(0, "PROMOTE")
}
