package admit

import "testing"

func TestAWaiterThatReturnsPassesEveryLimit(t *testing.T) {
	g := newRig(t, ", max-held: 2, max-waiting: 1")
	g.ask(1, "A k 0 30")
	g.ask(2, "A k 0 30 nonce")
	g.ask(1, "A k2 0 30")
	g.node.MaxHeld = 2
	g.node.DiskFull.Store(true)
	g.Table.Drop(g.now, 2)
	if got := g.ask(3, "A k 0 30 nonce") + g.ask(1, "R k 1"); got != "granted|granted" {
		t.Errorf("the answers are %q", got)
	}
}
