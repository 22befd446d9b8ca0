package workload

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/stile-lock/stile/conformance/internal/history"
	"github.com/stile-lock/stile/protocol"
)

const (
	// contendedKeys is how many keys there are of each kind.
	contendedKeys = 6
	// backOff is a contender's pause after a refusal.
	backOff = 250 * time.Millisecond
)

// contender is a client that takes one key again and again. The contenders of a key have different connections, so
// that no answer is held back (SPEC.md 3.3).
type contender struct {
	l      *Workload
	slot   *slot
	random *rand.Rand
	key    string
	share  int
	// quiet says that it waits without a limit and lets its leases expire. So only the node's own timers move its key on.
	quiet bool
}

func (l *Workload) startContenders() {
	start := func(name string, clients int, c contender) {
		for i := range contendedKeys * clients {
			c := c
			c.l, c.slot = l, &l.slots[i%clients]
			c.key = l.key(fmt.Sprintf("%s/%d", name, i/clients))
			c.random = l.random(fmt.Sprintf("contender %d", i), c.key)
			l.contenders.Go(c.run)
		}
	}
	start("quiet", 2, contender{quiet: true})
	start("busy", connections-1, contender{})
	start("dropped", connections, contender{})
	if l.w.Target.Has["share"] {
		start("shared", connections-1, contender{share: 2})
	}
	random := l.random("drops", "")
	l.contenders.Go(func() {
		for l.rest(backOff + part(random, time.Second)) {
			l.dropSlot(&l.slots[connections-1])
		}
	})
}

// rest is sleep that also ends when the workload finishes.
func (l *Workload) rest(d time.Duration) bool {
	select {
	case <-l.finishing:
		return false
	default:
	}
	select {
	case <-time.After(d):
		return true
	case <-l.finishing:
	case <-l.ctx.Done():
	}
	return false
}

func (c *contender) run() {
	for c.l.rest(part(c.random, backOff/4)) {
		a := c.l.ask(c.slot, history.Request{Op: 'A', Key: c.key, Wait: c.wait(), Lease: c.lease(), Share: c.share})
		if a.Op == 'A' {
			c.hold(a.Token, max(a.Lease, backOff/4))
		} else {
			c.l.rest(backOff)
		}
	}
}

func (c *contender) wait() time.Duration {
	switch choice := c.random.IntN(4); {
	case c.quiet || choice == 0:
		return 0
	case choice == 1:
		return drawDuration(c.random, time.Hour)
	case choice == 2:
		return part(c.random, c.l.ContendedLease/2)
	}
	return protocol.NoQueue
}

func (c *contender) lease() time.Duration {
	if c.quiet {
		return c.l.ContendedLease - part(c.random, c.l.ContendedLease/2)
	}
	most := c.l.ContendedLease >> c.random.IntN(4)
	if c.random.IntN(16) == 0 {
		return part(c.random, most>>c.random.IntN(7))
	}
	return most.Truncate(time.Millisecond) - part(c.random, most/4)
}

// hold ends a grant in one of the ways that clients do.
func (c *contender) hold(token uint64, lease time.Duration) {
	switch choice := c.random.IntN(8); {
	case c.quiet || choice == 0:
		if !c.l.rest(0) {
			break // the workload finishes, and waits for no new lease
		}
		c.l.rest(lease + backOff)
		return
	case choice == 1:
		c.l.rest(lease + backOff/4)
		c.l.sendLate(c.slot, []lock{{history.Request{Key: c.key}, token}})
		return
	case choice < 4 && c.l.w.Target.Has["keep"]:
		c.renew(token, lease)
	default:
		c.l.rest(part(c.random, lease/4))
	}
	c.l.ask(c.slot, history.Request{Op: 'R', Key: c.key, Token: token})
}

// renew renews a lease a few times, to longer and to shorter leases.
func (c *contender) renew(token uint64, lease time.Duration) {
	for range 1 + c.random.IntN(3) {
		if !c.l.rest(part(c.random, lease/2)) {
			return
		}
		asked := c.lease()
		c.l.ask(c.slot, history.Request{Op: 'K', Key: c.key, Token: token, Lease: asked})
		lease = max(asked, backOff/4)
	}
	c.l.rest(part(c.random, lease/2))
}
