package sim

import (
	"testing"
	"time"
)

// The first node restarts, and can't dial for 3 s. It never serves beside the active node: the startup
// timeout covers that time, or the active node's connection shows that it lives.
func TestALateNetworkMakesNoSecondActiveNode(t *testing.T) {
	for name, c := range map[string]struct {
		startupTimeout time.Duration
		incoming       bool
	}{
		"all connections are refused": {30 * time.Second, false},
		"only its dials are refused":  {time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			w := startCluster(t, 1, 3, func(p *plan) { p.startupTimeout = c.startupTimeout })
			first := w.nodes[0]
			token := first.acquire("k", "n")
			first.proc.stop()
			w.until("the first node has ended", func() bool { return first.proc == nil })
			w.startLate(first, 3*time.Second, c.incoming)
			w.until("the first node has the table, or is active", func() bool { return first.status().Complete })
			w.run(time.Second)
			if first.status().Promotions != 0 {
				t.Fatal("the first node has become active")
			}
			w.roles(1)
			w.same(1, 0, 2)
			if !w.nodes[1].release("k", token) {
				t.Error("the lock is lost")
			}
		})
	}
}
