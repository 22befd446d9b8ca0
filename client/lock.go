package client

import (
	"context"
	"fmt"
	"time"
)

// Lock is a key that the caller holds, until it is released or its lease
// ends. Its methods are safe for use by many goroutines.
type Lock struct {
	c      *Client
	key    string
	token  uint64
	shared bool
	// troubles is Client.troubles at the grant.
	troubles uint64
	granted  time.Time
	claim    *claim // of a resumed lock, and of its claim; else nil

	// Guarded by Client.mu.
	origin  *conn         // where the grant or its last renewal came from
	asked   time.Duration // what renewals ask for: the lease of the acquire, or of the latest Keep
	lease   time.Duration // as last granted
	expires time.Time     // never later than the server's end of the lease
	// confirmed is how long after the grant the client read the answer to the latest keep.
	confirmed time.Duration
	state     lockState
	cause     error // why it is not held any more
	ctx       context.Context
	cancel    context.CancelCauseFunc
	timer     *time.Timer // ends ctx with the lease
	rel       delivery
	keepTurn  chan struct{} // one keep at a time
	renewNow  chan struct{} // wakes Renew; nil while none runs
	renewal   *renewal
	// keepEnded is closed when a keep ends, so that Renew plans anew; nil unless one waits.
	keepEnded chan struct{}
	// sweepPlace is its place in Client.sweep, from 1; 0 for none.
	sweepPlace int
	// endWork ends the context of the block or the set that the lock belongs to.
	endWork context.CancelCauseFunc
	trace   *trace // nil without a hook
	// keepLeast is the shortest lease among keeps whose answer was lost. A
	// server may still read such a line later than a newer one.
	keepLeast time.Duration
	// latestKeep is the only keep whose answer may set the count.
	latestKeep *keep
	// forbidden is the refusal of a keep, until a later one succeeds.
	forbidden *ServerError
	// adopting: no server has told of the lease yet, and expires is only how
	// long [Client.Adopt] tries.
	adopting bool
	// revoked: it was lost by its limit, by a refused keep or by Close, and its grant may still stand.
	revoked bool
	// passedOn: Detach was called, perhaps after the loss.
	passedOn bool
	limit    *holdLimit // nil without MaxHold, and after the end
}

type lockState uint8

const (
	lockHeld lockState = iota
	lockLost
	lockReleased
	lockDetached
)

// Key returns the key.
func (l *Lock) Key() string { return l.key }

// Token returns the fencing token: greater than that of every earlier grant
// of the key, never given twice. Hand it to whatever the lock protects, so
// that it can refuse a lower one.
func (l *Lock) Token() uint64 { return l.token }

// Shared reports whether others may hold the key at the same time, by [Share] or
// [Shared]. The guards of package fence compare the token of such a lock and
// don't remember it. It is false after [Client.Adopt], as no server tells;
// [Client.Resume] takes it from its options.
func (l *Lock) Shared() bool { return l.shared }

// Lease returns the lease as the server granted it last: it may be shorter
// than what was asked for. [Lock.Expires] tells what is left of it.
func (l *Lock) Lease() time.Duration {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	return l.lease
}

// Expires returns when the lease ends, by the client's own clock. It never
// lies later than the end at the server. It lies earlier by the time that the
// lines were on their way, and by 1 % of the lease for a slow clock. For a resumed lock it is also never later than
// the end of its claim.
func (l *Lock) Expires() time.Time {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	if l.resumed() && l.claim.proof.expires.Before(l.expires) {
		return l.claim.proof.expires
	}
	return l.expires
}

// Context returns a context that ends when the lock is not held any more: at
// the end of the lease, at once when a server says that it is not held, with
// Release, and with [Client.Close]. [context.Cause] tells which:
// [ErrLeaseLost], [ErrReleased], [ErrDetached] or [ErrClosed].
func (l *Lock) Context() context.Context {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	if l.ctx == nil {
		l.ctx, l.cancel = context.WithCancelCause(context.Background())
		now := time.Now()
		l.check(now)
		if l.state != lockHeld {
			l.cancel(l.cause)
		} else {
			l.timer = time.AfterFunc(l.expires.Sub(now), l.timeUp)
		}
	}
	return l.ctx
}

func (l *Lock) timeUp() {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	now := time.Now()
	if l.check(now); l.state == lockHeld {
		l.timer.Reset(l.expires.Sub(now))
	}
}

// setExpires moves the end of the lease.
func (l *Lock) setExpires(at, now time.Time) {
	sooner := at.Before(l.expires)
	l.expires = at
	l.startRenewal() // the sweep may come too late now
	if l.check(now); sooner && l.timer != nil && l.state == lockHeld {
		l.timer.Reset(at.Sub(now))
	}
}

// lowerCount moves the end of the lease, unless that would make it later.
func (l *Lock) lowerCount(to, now time.Time) {
	if to.Before(l.expires) {
		l.setExpires(to, now)
	}
}

// check declares the lock lost if its lease has ended, or its MaxHold has passed.
func (l *Lock) check(now time.Time) {
	if l.state == lockHeld && !now.Before(l.expires) {
		l.end(l.withRefusal(ErrLeaseLost))
	}
	if l.limit != nil {
		l.checkLimit(now)
	}
	if l.resumed() {
		l.claim.proof.check(now)
	}
}

// ended returns why the lock is not held any more, or nil. It locks Client.mu itself.
func (l *Lock) ended() error {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	l.check(time.Now())
	return l.cause
}

// withRefusal adds to err that the account may not renew the lease, if a server has said so.
func (l *Lock) withRefusal(err error) error {
	if l.forbidden == nil {
		return err
	}
	return fmt.Errorf("%w; the last renewal was refused: %w", err, l.forbidden)
}

// end takes note that the lock is not held any more.
func (l *Lock) end(cause error) {
	if l.state != lockHeld {
		return
	}
	l.state, l.cause = lockLost, cause
	switch cause {
	case ErrReleased:
		l.state = lockReleased
	case ErrDetached:
		l.state = lockDetached
	}
	if l.state == lockLost {
		l.c.lifelines.addOutstanding(l)
	}
	l.leave()
	l.removeLimit()
	l.traceEnd()
	if l.timer != nil {
		l.timer.Stop()
	}
	if l.cancel != nil {
		l.cancel(cause)
	}
	if l.endWork != nil {
		l.endWork(cause)
	}
	if l.leaveSweep(); l.renewal != nil {
		l.renewal.stop()
	}
	if l.claim != nil {
		l.claim.ended(l)
	}
}

func (l *Lock) id() grantID { return grantID{l.key, l.token} }

// enter makes the grant known, so that no other call is given it too. Now and
// then it forgets locks that were neither released nor kept.
func (l *Lock) enter() {
	c := l.c
	if len(c.held) >= c.pruneAt {
		now := time.Now()
		for _, old := range c.held {
			old.check(now)
		}
		c.pruneAt = max(1024, 2*len(c.held))
	}
	c.held[l.id()] = l
}

func (l *Lock) leave() { delete(l.c.held, l.id()) }

// known reports whether a grant was given to a call already, now or of late.
func (c *Client) known(key string, token uint64) bool {
	return c.held[grantID{key, token}] != nil || c.past.has(key, token)
}

// giveBack releases a lock that was never handed out.
func (l *Lock) giveBack(now time.Time) {
	l.end(ErrReleased)
	l.c.giveBack(l.key, l.token, l.origin, now)
}

// Release gives the key back. The server hands it to the next in line at
// once.
//
// While no server can be reached it is tried every 200 ms for 5 s, then the
// error is [ErrUndelivered]: the release may have happened, and if not, the
// client sends it again when a server is back within the lease. [ErrNotHeld] means that the lock was not held any
// more; it matches [ErrLeaseLost] if its lease had ended by the client's own
// clock. If ctx ends, the call ends with its error while the release goes on
// in the background. Other errors are [ErrClosed] and a [*ServerError].
//
// Release a lost lock too: if its grant still stands, as after [MaxHold], a soft break or
// [Client.Close], that passes the key on. The error is then ErrLeaseLost or ErrClosed, with the
// outcome [Happened].
//
// Releasing again does nothing and returns the outcome of the first release.
func (l *Lock) Release(ctx context.Context) error {
	l.rel.callers.Add(1)
	defer l.rel.callers.Add(-1)
	now := time.Now()
	l.c.lockToWrite()
	d := l.startRelease(now)
	if d != nil && !d.done && d.notify == nil {
		d.notify = make(chan struct{})
	}
	l.c.unlockAndWrite()
	if d == nil {
		return nil
	}
	return d.wait(ctx)
}

// startRelease returns the release, or nil for a lock that was detached.
func (l *Lock) startRelease(now time.Time) *delivery {
	c := l.c
	if l.state == lockDetached {
		return nil
	}
	d := &l.rel
	if d.c == nil {
		d.c, d.op, d.key, d.token, d.origin, d.lock = c, opR, l.key, l.token, l.origin, l
		if l.resumed() {
			l.check(now)
		}
		l.end(ErrReleased)
		c.past.add(l.key, l.token)
		mayStand := l.revoked && now.Before(l.expires)
		switch {
		case c.closed && mayStand && !l.mayBeAnothers(now):
			go c.afterClose.deliver(d)
		case c.disconnected, l.cause == ErrClosed:
			d.end(ErrClosed, DidNotHappen)
		case l.mayBeAnothers(now):
			d.end(ErrLeaseLost, DidNotHappen)
		case l.resumed():
			d.recordsClaim = true
			c.unawaited.add(d) // the next acquire can't follow its R
			c.due.add(d, now)
		default:
			c.due.add(d, now)
		}
	}
	return d
}

// wait returns what has become of the release.
func (d *delivery) wait(ctx context.Context) error {
	if d.notify == nil {
		return d.err // it had ended before anybody waited
	}
	select {
	case <-d.notify:
		return d.err
	default:
	}
	select {
	case <-d.notify:
		return d.err
	case <-ctx.Done():
		return &Error{Op: "release", Key: d.key, Outcome: MayHaveHappened, Err: contextError(ctx)}
	}
}
