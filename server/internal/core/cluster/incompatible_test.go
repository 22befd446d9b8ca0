package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// TestIncompatible starts and kills nodes with two kinds of settings, which allow no link
// between them. Two nodes must never serve at the same time, as a node that starts has to
// notice the other one. A node that has the table must become active all the same.
func TestIncompatible(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var w *world
		w = newWorld(rapid.IntRange(2, 4).Draw(t, "nodes"), usual(), func(format string, args ...any) {
			t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), w.tail())
		})
		incarnation := func(n *node) {
			n.settings = rapid.IntRange(0, 1).Draw(t, "settings")
			w.printf("---- start %d, settings %d", n.id, n.settings)
			n.start(w.cfg.FailureTimeout)
		}
		for range rapid.IntRange(1, 20).Draw(t, "steps") {
			n := w.nodes[rapid.IntRange(0, len(w.nodes)-1).Draw(t, "node")]
			if n.m == nil {
				incarnation(n)
			} else {
				w.printf("---- crash %d", n.id)
				n.crash()
			}
			w.tick(25*time.Millisecond*time.Duration(rapid.IntRange(1, 200).Draw(t, "ticks")), true)
			if strings.Contains(w.out.String(), "these serve at the same time") {
				t.Fatalf("two serve\n%s", w.tail())
			}
		}
		// If a node has a table, one must serve.
		w.tick(5*time.Second, true)
		var has, serves *node
		for _, n := range w.nodes {
			if n.m != nil && n.mode == contract.Serve {
				serves = n
			}
			if n.m != nil && !n.m.hasNoTable() {
				has = n
			}
		}
		if has != nil && serves == nil {
			t.Fatalf("%d has a table, and nobody serves\n%s", has.id, w.tail())
		}
		// A node that is alone serves, after its startup timeout.
		for _, n := range w.nodes[1:] {
			if n.m != nil {
				n.crash()
			}
		}
		if w.nodes[0].m == nil {
			incarnation(w.nodes[0])
		}
		w.tick(max(time.Second, w.nodes[0].m.startupEnds-w.now+w.cfg.Heartbeat), true)
		if w.nodes[0].mode != contract.Serve {
			t.Fatalf("0 is alone, and does not serve\n%s", w.tail())
		}
	})
}
