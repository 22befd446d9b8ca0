package callers

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// Unrenewed holds locks and records that nobody renews, on keys that nobody else asks for. A renewal would hide a loss,
// because it replicates the grant again. And split brain excuses the loss of a key that the other side has granted.
type Unrenewed struct {
	wire *Wire          // for the methods, which one goroutine calls
	old  []*judge.Grant // are held from fault to fault

	mu     sync.Mutex
	recent []*judge.Grant // were taken since the last check, and so just before or during a fault
}

// oldGrants is how many are held from fault to fault.
const oldGrants = 4

// NewUnrenewed returns a caller that holds nothing yet.
func NewUnrenewed(t *Target) *Unrenewed { return &Unrenewed{wire: NewWire(t)} }

// Worker returns the activity that takes the recent locks and records.
func (u *Unrenewed) Worker() Worker {
	w := NewWire(u.wire.Target)
	take := func(ctx context.Context, random *rand.Rand) bool { return u.takeRecent(ctx, w, random.IntN(2) == 0) }
	return Worker{Caller: WireCaller, Pause: 400 * time.Millisecond, Activities: []Activity{{"lock without renewals", take}}}
}

func (u *Unrenewed) takeRecent(ctx context.Context, w *Wire, record bool) bool {
	g := w.holdUnrenewed(ctx, record)
	if g == nil {
		return false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.recent = append(u.recent, g)
	return true
}

var errNotGranted = errors.New("a new key is not granted")

// TakeRecent takes one more lock, for a fault that follows at once.
func (u *Unrenewed) TakeRecent(ctx context.Context) error {
	taken := u.takeRecent(ctx, u.wire, false)
	if !taken {
		return errNotGranted
	}
	return nil
}

// Check asks who holds each key, and the checker judges the answers. It then releases the recent grants, and replaces the
// old grants that are lost. After an error it can be called again.
func (u *Unrenewed) Check(ctx context.Context) error {
	u.mu.Lock()
	recent := slices.Clone(u.recent)
	u.mu.Unlock()
	for _, g := range recent {
		answered := u.wire.Look(ctx, g.Key) && u.wire.Release(ctx, g)
		if !answered {
			return fmt.Errorf("no node answers for %v", g)
		}
		u.mu.Lock()
		u.recent = u.recent[1:]
		u.mu.Unlock()
	}
	return u.checkOld(ctx)
}

func (u *Unrenewed) checkOld(ctx context.Context) error {
	var held []*judge.Grant
	for _, g := range u.old {
		token, told := u.wire.note(g.Key, u.wire.ask(ctx, 0, "W %s", g.Key))
		if !told {
			return fmt.Errorf("no node answers for %v", g)
		}
		if token == g.Token {
			held = append(held, g)
		}
	}
	u.old = held
	for len(u.old) < oldGrants {
		g := u.wire.holdUnrenewed(ctx, len(u.old)%2 == 0)
		if g == nil {
			return errNotGranted
		}
		u.old = append(u.old, g)
	}
	return nil
}

// holdUnrenewed acquires a new key, and may make the grant a record as once does (SPEC.md 4.8). It returns nil if that fails.
func (w *Wire) holdUnrenewed(ctx context.Context, record bool) *judge.Grant {
	g := &judge.Grant{Caller: WireCaller, Key: w.unique("new/unrenewed"), Value: w.unique(WireCaller), Asked: time.Now(), Record: record}
	firstLease := lastingLease
	if record {
		firstLease = lease // so that the key is soon free if only the record is lost
	}
	granted := w.acquire(ctx, g, firstLease)
	if !granted {
		return nil
	}
	if !record {
		return g
	}
	a := w.ask(ctx, 0, "F %s %d %g =%s", g.Key, g.Token, lastingLease.Seconds(), g.Value)
	if a.refused("not-held") {
		g.Refused = a.done
	}
	if !a.is("F") {
		return nil
	}
	g.Renewed = a.done
	g.LeaseEnd = a.leaseEnd()
	return g
}
