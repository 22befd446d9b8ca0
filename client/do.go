package client

import (
	"context"
	"errors"

	"github.com/stile-lock/stile/protocol"
)

// Do acquires key, calls fn, and releases the key when fn returns or panics.
// While fn runs, the lease is renewed in the background, from the first third
// of it on. The context that fn gets ends with ctx and as soon as the lock is
// not held any more; its [context.Cause] is then that of [Lock.Context]: [ErrLeaseLost] after a
// loss, and [ErrClosed] after [Client.Close]. fn should return when it ends: if it still runs 5 seconds after a
// loss, the [Logger] gets a warning.
//
// Do returns the error of Acquire without calling fn; else fn's error as it
// is, joined with the error of the release if that failed. A lease that was lost while fn ran shows
// as [ErrNotHeld], also in an outage. [ErrUndelivered] means that the lock was held until fn had returned,
// and that no server has confirmed the release. The release does not end with
// ctx. A server that does not speak keep cannot renew: there fn has as long
// as the lease. See also [FastRelease].
func (c *Client) Do(ctx context.Context, key string, fn func(ctx context.Context, lock *Lock) error, opts ...AcquireOption) error {
	_, err := c.do(ctx, key, fn, c.paramsOf(opts), c.cfg.fastRelease)
	return err
}

// RunIfFree is [Client.Do], unless others hold key: then it returns false and no
// error, without calling fn. It does not queue, unless [Wait] is among the options; with Wait(0) it
// waits without limit.
//
// ran tells whether fn was called. Any error of fn is returned, also an [ErrTimeout]
// for another key. The call waits for a slow answer. Without Wait, it rides out a failover, but a restart
// only with [RetryFor]. It fails if no server has served it, because that says nothing about who holds the key.
func (c *Client) RunIfFree(ctx context.Context, key string, fn func(ctx context.Context, lock *Lock) error, opts ...AcquireOption) (ran bool, err error) {
	p := c.paramsOf(opts)
	if !p.hasWait {
		p.Wait = protocol.NoQueue
	}
	p.AwaitsServer = true
	ran, err = c.do(ctx, key, fn, p, c.cfg.fastRelease)
	if !ran && errors.Is(err, ErrBusy) {
		return false, nil
	}
	return ran, err
}

// do is a block (SPEC.md 13.32). It releases the lock only after fn has returned or panicked, because the next
// holder may begin at once.
func (c *Client) do(ctx context.Context, key string, fn func(ctx context.Context, lock *Lock) error, p params, mayBeFast bool) (ran bool, err error) {
	work, endWork := context.WithCancelCause(ctx)
	p.EndWork = endWork
	p.Renews = true
	l, err := c.acquireTraced(ctx, key, p)
	if err != nil {
		endWork(nil)
		return false, err
	}
	l.isInBlock = true
	l.overrun.own.Store(true)
	defer func() {
		l.overrun.own.Store(false)
		endWork(ErrReleased)
		err = joined(err, l.release(context.Background(), mayBeFast))
	}()
	return true, fn(work, l)
}
