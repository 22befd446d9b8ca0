package cluster

import (
	"testing"
	"time"
)

// A node of 7eae1296 can't read the message about the common table, and sends none. But it had that table, so an offer to it
// has only the changes.
func TestCommonTableWithAnOlderRelease(t *testing.T) {
	w := running(t, 2, func(w *world) {
		w.nodes[0].cantOffer, w.nodes[1].cantOffer = true, true
	})
	w.split(0, 1)
	w.until("1 PROMOTE")
	w.heal(0, 1)
	w.pass(2 * time.Second)
	w.want(1, "1 send the changes to 0")
}
