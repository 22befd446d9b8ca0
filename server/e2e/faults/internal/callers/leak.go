package callers

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// LeakRow is about how many bytes a lock of a Leak takes on a disk.
const LeakRow = 2*ballastWidth + 30

// leakers is how many connections a Leak has.
const leakers = 32

// Leak takes large locks until the cluster has no room for them. Like the ballast, they are too many for the record.
type Leak struct{ leakers []*leaker }

// NewLeak returns a caller that holds no lock yet.
func NewLeak(t *Target) *Leak {
	l := &Leak{}
	for range leakers {
		l.leakers = append(l.leakers, &leaker{wire: NewWire(t), tokens: map[string]uint64{}})
	}
	return l
}

// Fill takes locks until they are refused for lack of room, or it holds at least the most. It returns how many it holds.
func (l *Leak) Fill(ctx context.Context, most int) (held int, err error) {
	err = l.together(func(one *leaker) error { return one.fill(ctx, most/leakers+1) })
	for _, one := range l.leakers {
		held += len(one.tokens)
	}
	return held, err
}

// Renew renews each lock.
func (l *Leak) Renew(ctx context.Context) error {
	return l.together(func(one *leaker) error { return one.renew(ctx) })
}

// Release releases each lock, and closes the connections.
func (l *Leak) Release(ctx context.Context) error {
	return l.together(func(one *leaker) error { return one.release(ctx) })
}

func (l *Leak) together(do func(*leaker) error) error {
	errs := make([]error, len(l.leakers))
	var all sync.WaitGroup
	for i, one := range l.leakers {
		all.Go(func() { errs[i] = do(one) })
	}
	all.Wait()
	return cmp.Or(errs...)
}

// leaker is one connection of a Leak.
type leaker struct {
	wire   *Wire
	tokens map[string]uint64
}

func (l *leaker) fill(ctx context.Context, most int) error {
	value := strings.Repeat("v", ballastWidth)
	for len(l.tokens) < most {
		nonce := l.wire.unique("leak-nonce-")
		key := BallastPrefix + strings.Repeat("l", ballastWidth-len(BallastPrefix)-len(nonce)) + nonce
		a := l.wire.ask(ctx, wait, "A %s %g %g %s =%s", key, wait.Seconds(), lastingLease.Seconds(), nonce, value)
		switch {
		case a.is("A"):
			l.tokens[key] = a.token()
		case a.refused("no-room"), a.refused("queue-full"):
			return nil
		default:
			return fmt.Errorf("an acquire is answered with %q", a.fields)
		}
	}
	return nil
}

func (l *leaker) renew(ctx context.Context) error {
	for key, token := range l.tokens {
		a := l.wire.ask(ctx, 0, "K %s %d %g", key, token, lastingLease.Seconds())
		switch {
		case a.refused("not-held"):
			l.wire.Record.Report(judge.KeepRefused, WireCaller, a.sent, "the leaked lock %s is lost", key)
		case !a.is("K"):
			return fmt.Errorf("a renewal is answered with %q", a.fields)
		}
	}
	return nil
}

func (l *leaker) release(ctx context.Context) error {
	defer l.wire.Close()
	for key, token := range l.tokens {
		a := l.wire.ask(ctx, 0, "R %s %d", key, token)
		releasedBefore := a.repeated && a.refused("not-held")
		if !a.is("R") && !releasedBefore {
			return fmt.Errorf("a release is answered with %q", a.fields)
		}
		delete(l.tokens, key)
	}
	return nil
}
