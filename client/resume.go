package client

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/stile-lock/stile/client/internal/machine"
)

// claimWait lets the release of an earlier claim arrive (SPEC.md 13.22).
const claimWait = time.Second

// Detach passes the lock on: this client stops renewing it and forgets it, without a
// release. Another one takes it over by [Client.Resume], with the key and the token
// that Detach returns, before the lease ends. The lock's context ends with
// [ErrDetached], and [Lock.Release] and the end of [Client.Do] then do nothing.
// Detach does not tell whether the lock was still held; Resume does. If the lock was
// lost before, a release still reports that loss, but sends nothing.
//
// For a lock that was itself resumed, Detach releases the claim, and waits for that as
// [Client.Do] does with [FastRelease].
func (l *Lock) Detach() (key string, token uint64) {
	// If the release of a claim fails, the claim ends with its lease.
	l.c.call(context.Background(), func(m *machine.Machine, call *machine.Call) { m.Detach(call, &l.grant) })
	return l.Key(), l.Token()
}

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
// has the Lock of the acquire, Resume detaches that Lock.
//
// The other errors are [ErrNotHeld] when the server knows no such grant (any more),
// [ErrUndelivered] when no server answered within five seconds or a longer [RetryFor],
// [errors.ErrUnsupported] when no server speaks keep, [ErrBadKey],
// [ErrInvalid], [ErrClosed], a [*ServerError], or the context's error. After
// those whose outcome is [MayHaveHappened] the lease may have been changed.
func (c *Client) Resume(ctx context.Context, key string, token uint64, opts ...AcquireOption) (*Lock, error) {
	key = strings.Clone(key) // the lock outlives the call
	p := c.paramsOf(opts)
	err := joined(checkGrant(key, token), p.check())
	if err != nil {
		return nil, notDone("resume", key, err)
	}
	claim, err := c.acquireClaim(ctx, machine.ClaimKey(key, token), p.Lease)
	if err != nil {
		return nil, renamed(err, "resume", key)
	}
	result := c.call(ctx, func(m *machine.Machine, call *machine.Call) { m.Resume(call, key, token, &p.Options, &claim.grant) })
	if result.Err != nil {
		return nil, renamed(result.Err, "resume", key)
	}
	l := lockOf(result.Grant)
	l.observe(ctx)
	return l, nil
}

// acquireClaim asks until a server has served the wait, for 5 s or a longer RetryFor (SPEC.md 13.22).
func (c *Client) acquireClaim(ctx context.Context, key string, lease time.Duration) (*Lock, error) {
	limit := machine.DeliverFor
	if c.cfg.retryUnreachable { // the user has set RetryFor
		limit = max(limit, c.cfg.retryFor)
	}
	giveUpAt := time.Now().Add(limit)
	for {
		claim, err := c.acquire(ctx, key, params{Options: machine.Options{Wait: claimWait, Lease: lease, Renews: true, IsInternal: true}})
		e, failed := errors.AsType[*Error](err)
		if !failed {
			return claim, nil
		}
		e.Outcome = DidNotHappen // nothing was sent for the lock
		switch {
		case errors.Is(err, ErrBusy):
			return nil, &Error{Outcome: DidNotHappen, Err: ErrAlreadyResumed}
		case !isUnserved(err):
			return nil, err
		}
		c.pause(ctx, min(machine.ResendEvery, time.Until(giveUpAt)))
		if !time.Now().Before(giveUpAt) {
			return nil, &Error{Outcome: DidNotHappen, Err: ErrUndelivered, Addrs: e.Addrs, resumeLimit: limit}
		}
	}
}
