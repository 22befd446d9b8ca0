package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stile-lock/stile/client"
)

// Library calls a client library from one goroutine for each slot of the plan.
type Library struct {
	// Acquire waits for the key. If ctx ends first, the error wraps that of ctx.
	Acquire func(ctx context.Context, slot int, key string, lease time.Duration) (Lock, error)

	// Losses may be nil. Asynchronous replication may lose grants in a failover. So after a
	// lost connection, a second holder or a failed release is counted, and is not wrong.
	Losses *Losses
}

// Lock is a lock of a client library.
type Lock interface {
	Token() uint64
	Release(context.Context) error
}

// Run implements Driver.
func (d Library) Run(ctx context.Context, p Plan) (*Result, error) {
	r, err := newRun(p)
	if err != nil {
		return nil, err
	}
	defer r.abort(nil)
	r.losses = cmp.Or(d.Losses, r.losses)
	workers := make([]worker, r.Slots())
	for i := range workers {
		workers[i] = &caller{pairs: r.pairsOf(i, len(workers)), library: d, slot: i, woken: make(chan struct{}, 1)}
	}
	return r.execute(ctx, workers)
}

type caller struct {
	pairs
	library Library
	slot    int
	woken   chan struct{}
}

func (c *caller) wake() {
	select {
	case c.woken <- struct{}{}:
	default:
	}
}

func (c *caller) work() error {
	defer c.finish()
	ctx, cancel := context.WithCancel(c.aborted) // as each request of a service has its own
	defer cancel()
	var p pair
	for {
		for c.begin(&p, c.slot, c.now()) {
			if err := c.lockAndRelease(ctx, &p); err != nil {
				return fmt.Errorf("key %s: %w", p.key, err)
			}
		}
		select {
		case <-c.woken:
		case <-c.stopped.Done():
			return nil
		}
	}
}

func (c *caller) lockAndRelease(ctx context.Context, p *pair) error {
	wait := ctx
	if p.impatient {
		var cancel context.CancelFunc
		wait, cancel = context.WithTimeout(ctx, c.patience())
		defer cancel()
	}
	lock, err := c.library.Acquire(wait, c.slot, string(p.key[:]), c.Lease)
	if p.impatient && errors.Is(err, context.DeadlineExceeded) {
		c.count(&c.counts.Cancelled)
		return nil
	} else if err != nil {
		return err
	}
	now := c.now()
	p.token, p.until = lock.Token(), p.sent+c.Lease
	if err := c.granted(p, now); err == errTwoHolders && c.losses.within(c.Lease) {
		c.count(&c.counts.Doubled)
	} else if err != nil {
		return err
	}
	if c.Hold > 0 {
		select {
		case <-time.After(c.Hold):
		case <-c.stopped.Done():
		}
		now = c.now()
	}
	c.releasing(p, now)
	return c.release(ctx, p, lock)
}

func (c *caller) release(ctx context.Context, p *pair, lock Lock) error {
	err := lock.Release(ctx)
	switch now := c.now(); {
	case err == nil:
		c.record(released, now, now-p.released)
	case now >= p.until:
		c.count(&c.counts.Lost)
	case errors.Is(err, client.ErrUndelivered) || c.losses.within(now-p.sent):
		c.count(&c.counts.Failed)
	default:
		return err
	}
	return nil
}
