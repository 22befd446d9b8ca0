package client

import (
	"context"
	"errors"
	"time"
)

// Do acquires key, calls fn, and releases the key when fn returns or panics.
// While fn runs, the lease is renewed in the background, from the first third
// of it on. The context that fn gets ends with ctx and as soon as the lock is
// not held any more; its [context.Cause] is then [ErrLeaseLost]. fn should
// return when it ends.
//
// Do returns the error of Acquire without calling fn; else fn's error as it
// is, joined with the error of the release if that failed. A lease that was
// lost while fn ran shows as [ErrNotHeld]. The release does not end with
// ctx. A server that does not speak keep cannot renew: there fn has as long
// as the lease. See also [FastRelease].
func (c *Client) Do(ctx context.Context, key string, fn func(ctx context.Context, lock *Lock) error, opts ...AcquireOption) error {
	return c.do(ctx, key, fn, c.paramsOf(opts), c.cfg.fastRelease)
}

func (c *Client) do(ctx context.Context, key string, fn func(ctx context.Context, lock *Lock) error, p params, fast bool) error {
	l, err := c.acquireTraced(ctx, key, p)
	if err != nil {
		return err
	}
	return l.hold(ctx, fn, func() error { return l.endBlock(fast) })
}

// hold calls fn with the lease renewed, and end when fn has returned or panicked.
func (l *Lock) hold(ctx context.Context, fn func(ctx context.Context, lock *Lock) error, end func() error) (err error) {
	inner, stop := context.WithCancelCause(ctx)
	l.attach(stop)
	defer func() {
		stop(ErrReleased)
		err = joined(err, end())
	}()
	return fn(inner, l)
}

// attach has the lock renewed, and endWork called when it is not held any more.
func (l *Lock) attach(endWork context.CancelCauseFunc) {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	if l.endWork = endWork; l.state != lockHeld {
		endWork(l.cause)
	}
	l.renewLater()
}

// withEndOf returns a context that also ends when held does, with its cause.
func withEndOf(ctx, held context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	unlink := context.AfterFunc(held, func() { cancel(context.Cause(held)) })
	return ctx, func() {
		unlink()
		cancel(ErrReleased)
	}
}

// Renew keeps the lease, from the first third of it on, until ctx ends or the
// lock is not held any more, and returns then; [Lock.Context] tells which. It
// asks for the lease that the lock was acquired or adopted with, or for that of
// the latest [Lock.Keep]. [Client.Do] does this by itself. Where the server does
// not speak keep it returns early, and the lease ends when it ends.
func (l *Lock) Renew(ctx context.Context) {
	now := make(chan struct{}, 1)
	l.c.mu.Lock()
	l.renewNow = now
	l.c.mu.Unlock()
	l.renew(ctx, now)
}

// planRenewal returns the time until the next renewal, and a channel that is closed
// when a keep has made that time obsolete. It locks Client.mu itself.
func (l *Lock) planRenewal() (pause time.Duration, keepEnded <-chan struct{}) {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	if l.keepEnded == nil {
		l.keepEnded = make(chan struct{})
	}
	return time.Until(l.renewalDue()), l.keepEnded
}

// planRenewalAnew wakes every Renew that sleeps by the lease as it was.
func (l *Lock) planRenewalAnew() {
	if l.keepEnded != nil {
		close(l.keepEnded)
		l.keepEnded = nil
	}
}

// renew is Renew, which also renews whenever now has a value.
func (l *Lock) renew(ctx context.Context, now chan struct{}) {
	held := l.Context().Done()
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	defer func() {
		l.c.mu.Lock()
		defer l.c.mu.Unlock()
		if l.renewNow == now {
			l.renewNow = nil
		}
	}()
	// Never 0: in testing/synctest, timers that are due at once can crash the race detector of Go 1.26.
	for least := time.Nanosecond; ; least = time.Millisecond {
		pause, keepEnded := l.planRenewal()
		timer.Reset(max(pause, least))
		select {
		case <-timer.C:
		case <-now:
		case <-keepEnded:
			continue
		case <-held:
			return
		case <-ctx.Done():
			return
		}
		err := l.send(ctx, &keep{renews: true})
		switch {
		case err == nil:
			if len(now) > 0 {
				<-now
			}
		case errors.Is(err, ErrNotHeld), errors.Is(err, ErrClosed), errors.Is(err, errors.ErrUnsupported), ctx.Err() != nil:
			return
		default:
			l.c.cfg.log.Warn("stile: cannot renew the lease", "key", l.key, "reason", err)
			if timer.Reset(resendEvery); errors.Is(err, ErrForbidden) {
				timer.Reset(beatEvery) // until an operator changes the account
			}
			select {
			case <-timer.C:
			case <-held:
				return
			case <-ctx.Done():
				return
			}
		}
	}
}
