package node

import (
	"math"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// sweepEvery is how often the node looks for idle connections.
const sweepEvery = 5 * time.Second

// sweep closes idle connections, and those that did not give the secret in time. A
// connection with a pending acquire is not idle, and its idle time begins with the answer. A lifeline is never idle.
func (n *Node) sweep() {
	tick := time.NewTicker(sweepEvery)
	defer tick.Stop()
	for {
		select {
		case <-n.stopped:
			return
		case <-tick.C:
		}
		now := n.now()
		before := now - locktable.Time(n.cfg.IdleTimeout)
		if n.cfg.IdleTimeout == 0 {
			before = math.MinInt64
		}
		n.slots.each(func(c *conn) {
			if !c.authorized.Load() && c.opened < now-locktable.Time(n.cfg.HelloTimeout) {
				c.shut()
			} else if c.pending.Load() > 0 || c.lifeline.Load() != nil || c.sleeps() {
				c.pendingAt = now
			} else if max(locktable.Time(c.lastRead.Load()), c.pendingAt) < before {
				c.shut()
			}
		})
	}
}
