package client

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"
)

// onceWait is how long Once waits for a key that is held. It covers what the
// clocks and the starts of machines differ by.
const onceWait = 5 * time.Second

// Once calls fn on one machine per period, however many call Once with the
// same key: a cron job that every machine starts runs on one of them. ran
// tells whether fn was called here. If it is false and err is nil, another
// machine has done the work in this period, or is doing it now.
//
// fn runs with the key held and its lease renewed, as in [Client.Do]. When it
// succeeds, the key stays held until the period is over, also when this program
// ends before: the lease lasts that long. When fn fails, panics, or its machine
// dies, the key is free at once or at the end of the lease, and the next that
// calls Once tries.
//
// The period counts from the call. A call that finds the key held waits for it
// for 5 seconds, so that a job that starts every 24 hours is not refused
// because it starts a little earlier than the day before. With [Wait] it waits
// longer, and runs fn if the first machine fails meanwhile. The wait is never
// longer than half the period.
//
// A time in which no server was active extends the period, as it does every
// lease. So for a job that starts every 24 hours, 23 hours is the safer period.
//
// The servers limit how long a key can be held: by default to 24 hours, see
// --max-lease. A longer period is refused with [ErrInvalid], and fn isn't
// called.
//
// Once can't promise that fn runs only once. If all servers restart at the same
// time they forget who held what, and the next call runs fn again. So does one
// that comes after a failover that lost the last changes, on the other side of
// a network partition (unless the servers need a quorum), or after the lease of
// a machine that was paused in the middle of fn. What must not happen twice
// needs the token: have whatever fn writes to refuse a lower one, and keep there
// what is done.
//
// The errors are those of [Client.Do]. If ran is true and fn returned nil, an
// error means that the work is done, and that another machine may repeat it
// within the period.
func (c *Client) Once(ctx context.Context, key string, period time.Duration, fn func(ctx context.Context, lock *Lock) error, opts ...AcquireOption) (ran bool, err error) {
	called := time.Now()
	err = checkDuration("the period", period)
	if period == 0 {
		err = fmt.Errorf("%w: the period is 0, it must be a millisecond or more", ErrInvalid)
	}
	if err != nil {
		return false, &Error{Op: "once", Key: key, Outcome: DidNotHappen, Err: err}
	}
	period = period.Truncate(time.Millisecond)
	opts = slices.Concat([]AcquireOption{Wait(onceWait)}, opts)
	wait := newParams(opts).wait
	if wait == 0 || wait > period/2 {
		wait = max(period/2, time.Millisecond)
	}
	p := newParams(opts)
	p.wait, p.renew = wait, false
	l, err := c.acquire(ctx, key, p)
	// The wait is for other machines. It must not cut short the search for a server.
	for timedOutUnserved(err) && time.Since(called) < min(c.cfg.retryFor, period/2-wait) {
		l, err = c.acquire(ctx, key, p)
	}
	if errors.Is(err, ErrTimeout) && !timedOutUnserved(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	done := false
	err = l.hold(ctx, func(ctx context.Context, l *Lock) error {
		if err := c.checkLongest(ctx, key, period); err != nil {
			return err
		}
		ran = true
		err := fn(ctx, l)
		done = err == nil
		return err
	}, func(ctx context.Context) error {
		left := period - time.Since(called)
		if !done || left < time.Millisecond {
			return l.Release(ctx)
		}
		ctx, cancel := context.WithTimeout(ctx, resendFor)
		defer cancel()
		return l.Keep(ctx, left)
	})
	return ran, err
}

// timedOutUnserved reports whether an acquire's wait ended without any server having queued it.
func timedOutUnserved(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Unserved
}

// checkLongest refuses a period that is longer than the servers' longest lease.
// Their answer to an acquire tells it. That is one of a key of its own: a
// program that died right after it must not leave the caller's key held.
func (c *Client) checkLongest(ctx context.Context, key string, period time.Duration) error {
	if period <= leastMaximum {
		return nil
	}
	began := time.Now()
	l, err := c.Acquire(ctx, "once/"+rand.Text(), Lease(period))
	if err != nil {
		return err
	}
	c.mu.Lock()
	l.giveBack(time.Now())
	longest := l.lease
	c.mu.Unlock()
	// An answer tells what was left of the lease when it was sent.
	if longest+time.Since(began) < period-time.Millisecond {
		return &Error{Op: "once", Key: key, Outcome: DidNotHappen,
			Err: fmt.Errorf("%w: the period is %v, but the servers let a key be held for %v at most: raise their --max-lease", ErrInvalid, period, longest)}
	}
	return nil
}
