package client

import (
	"context"
	"errors"
	"time"
)

// claimWait lets the release of an earlier claim arrive (SPEC.md 13.22).
const claimWait = time.Second

// Resume takes over a lock that another process has detached, and renews it until
// the caller releases or detaches it. ctx limits only the call.
//
// Only one caller at a time can resume a lock, so a job that a queue delivers twice
// gets one worker. The other call fails after a second with [ErrAlreadyResumed]. For
// that, Resume also holds the key KEY#resumed-TOKEN, its claim. If a worker dies, its
// claim ends with its lease, as the lock does. The release of a resumed lock takes several
// round trips, so wait for it, or call [Client.Close], before the program exits.
//
// Without [Lease] the lock gets the server's default lease. Don't resume with a
// longer lease than the first process used: a delayed renewal from that process
// could still arrive and shorten the lease. For a share, repeat [Share] or [Shared],
// which only sets [Lock.Shared]. Of the other options only [MaxHold] has an effect. If this client still
// has a Lock for the grant, Resume detaches that Lock.
//
// The other errors are [ErrNotHeld] when the server knows no such grant (any more),
// [ErrUndelivered] when no server answered within five seconds,
// [errors.ErrUnsupported] when no server speaks keep, [ErrBadKey],
// [ErrInvalid], [ErrClosed], a [*ServerError], or the context's error. After
// those whose outcome is [MayHaveHappened] the lease may have been changed.
func (c *Client) Resume(ctx context.Context, key string, token uint64, opts ...AcquireOption) (*Lock, error) {
	l, err := c.resume(ctx, key, token, c.paramsOf(opts))
	e, failed := errors.AsType[*Error](err)
	if failed {
		e.Op, e.Key = "resume", key
	}
	return l, err
}

func (c *Client) resume(ctx context.Context, key string, token uint64, p params) (*Lock, error) {
	err := joined(checkGrant(key, token), p.check())
	if err != nil {
		return nil, &Error{Outcome: DidNotHappen, Err: err}
	}
	proof, err := c.acquireClaim(ctx, claimKey(key, token), p.lease)
	if err != nil {
		return nil, err
	}
	l, err := c.enterResumed(key, token, p, proof)
	if err != nil {
		return nil, err
	}
	err = l.send(ctx, &keep{lease: p.lease})
	if err != nil {
		l.failAdoption(err, l.granted)
		c.mu.Lock()
		defer c.mu.Unlock()
		l.claim.release(time.Now())
		return nil, err
	}
	if c.cfg.onEvent != nil {
		l.startTrace(ctx)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	l.renewLater()
	return l, nil
}

// acquireClaim asks until a server has served the wait, for as long as [Client.Adopt] tries.
func (c *Client) acquireClaim(ctx context.Context, key string, lease time.Duration) (*Lock, error) {
	giveUp := time.Now().Add(resendFor)
	for {
		proof, err := c.acquire(ctx, key, params{wait: claimWait, lease: lease, renew: true})
		e, failed := errors.AsType[*Error](err)
		if !failed {
			return proof, nil
		}
		e.Outcome = DidNotHappen // nothing was sent for the lock
		unserved := e.Unserved || errors.Is(err, ErrNoConnection) || errors.Is(err, ErrNoActive)
		switch {
		case errors.Is(err, ErrBusy):
			return nil, &Error{Outcome: DidNotHappen, Err: ErrAlreadyResumed}
		case !unserved:
			return nil, err
		}
		c.pause(ctx, min(resendEvery, time.Until(giveUp)))
		if !time.Now().Before(giveUp) {
			return nil, &Error{Outcome: DidNotHappen, Err: ErrUndelivered, Addrs: e.Addrs}
		}
	}
}

// enterResumed makes the lock, before any server has confirmed it. It locks Client.mu itself.
func (c *Client) enterResumed(key string, token uint64, p params, proof *Lock) (*Lock, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	proof.check(now)
	old := c.held[grantID{key, token}]
	var refusal error
	switch {
	case c.closed:
		refusal = ErrClosed
	case proof.state != lockHeld:
		refusal = proof.cause
	case old != nil && old.claim != nil:
		refusal = ErrAlreadyResumed // the server has forgotten that claim, and its holder doesn't know yet
	}
	cl := &claim{proof: proof}
	proof.claim = cl
	if refusal != nil {
		cl.release(now)
		return nil, &Error{Outcome: DidNotHappen, Err: refusal}
	}
	if old != nil {
		old.end(ErrDetached)
	}
	cl.lock = c.enterAdopted(key, token, p.lease, now)
	cl.lock.claim = cl
	cl.lock.shared = p.share != 0
	cl.lock.origin = proof.origin
	cl.lock.limitHold(p.maxHold)
	return cl.lock, nil
}
