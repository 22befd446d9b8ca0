package callers

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// Abandon acquires a new key, and leaves it to its lease. It returns nil if that fails.
func (w *Wire) Abandon(ctx context.Context, lease time.Duration) *judge.Grant {
	g := &judge.Grant{Caller: WireCaller, Key: w.unique("new/lease"), Value: w.unique(WireCaller), Asked: time.Now(), Abandoned: true, Lease: lease}
	granted := w.acquire(ctx, g, lease)
	if !granted {
		return nil
	}
	return g
}

// Ended asks who holds the key of a grant, and reports whether a node has told that the grant is gone.
func (w *Wire) Ended(ctx context.Context, g *judge.Grant) bool {
	token, told := w.note(g.Key, w.ask(ctx, 0, "W %s", g.Key))
	return told && token != g.Token
}

// leases watches abandoned locks around the end of their leases.
type leases struct {
	wire    *Wire
	running []*judge.Grant
}

// Leases returns a worker that lets leases run through every fault, so that the checker sees when they end.
func Leases(t *Target) Worker {
	l := &leases{wire: NewWire(t)}
	return Worker{Caller: WireCaller, Pause: 250 * time.Millisecond, Activities: []Activity{{"watch leases", l.watch}}}
}

const (
	runningLeases = 3
	longestLease  = 12 * time.Second
)

func (l *leases) watch(ctx context.Context, random *rand.Rand) bool {
	l.running = slices.DeleteFunc(l.running, func(g *judge.Grant) bool {
		return time.Until(g.LeaseEnd) < time.Second && l.wire.Ended(ctx, g)
	})
	if len(l.running) == runningLeases {
		return true
	}
	lease := time.Second * time.Duration(1+random.Int64N(int64(longestLease/time.Second)))
	g := l.wire.Abandon(ctx, lease)
	if g == nil {
		return false
	}
	l.running = append(l.running, g)
	return true
}
