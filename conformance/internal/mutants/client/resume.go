package client

import (
	"context"
	"fmt"
	"time"
)

// This file has as much of SPEC.md 13.22 as the scenarios need: keys are short.

// detach passes a lock on, even a lost one.
func (l *lock) detach() {
	c := l.c
	c.mu.Lock()
	defer c.mu.Unlock()
	ignored := c.f.DetachIgnored || l.lost && c.f.LostNotDetached
	l.detached = !ignored
	if l.detached && l.claim != nil && !c.f.DetachKeepsClaim {
		go func() { _ = l.claim.release(context.Background()) }()
	}
}

// passedOn reports whether another client may have resumed the lock, so that nothing may be sent for it.
func (l *lock) passedOn() bool {
	if l.claim == nil || l.c.f.OutlivesTheClaim {
		return l.detached
	}
	return l.detached || l.claim.lost || !time.Now().Before(l.claim.expires)
}

func (c *Client) resume(ctx context.Context, key, token string, lease time.Duration) (*lock, *failure) {
	l := &lock{c: c, key: key, token: token, expires: time.Now().Add(counted(lease, false))}
	if c.f.KeepBeforeClaim {
		_, _ = c.ask(ctx, fmt.Sprintf("K %s %s %s", key, token, text(lease)))
	}
	claim, f := c.acquire(ctx, key+"#resumed-"+token, time.Second, lease, nil, "")
	if f != nil && f.kind == "timeout" {
		return nil, fail("not_held", "no", "already resumed")
	}
	if f != nil {
		return nil, f
	}
	l.claim = claim
	l.origin = claim.origin
	f = l.keep(ctx, lease)
	if f != nil {
		_ = claim.release(ctx)
		return nil, f
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.locks = append(c.locks, l)
	claim.tell = l.claimLost
	go l.renewClaim(claim.lease)
	return l, nil
}

func (l *lock) claimLost() {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	if !l.c.f.ClaimLossIgnored {
		l.lose()
	}
}

func (l *lock) renewClaim(lease time.Duration) {
	ended := func() bool { return l.lost || l.released || l.detached && !l.c.f.DetachKeepsClaim || l.c.closed }
	for !l.c.wait(time.Now().Add(lease/3), nil, ended) {
		f := l.claim.keep(context.Background(), lease)
		if f != nil {
			return
		}
	}
}

// releaseResumed makes the claim a record, releases the lock, and then releases the claim.
func (l *lock) releaseResumed(ctx context.Context) *failure {
	c := l.c
	c.mu.Lock()
	l.released = !l.lost
	c.mu.Unlock()
	f := l.recordClaim(ctx)
	if f != nil {
		return f
	}
	if c.f.ClaimFirst {
		_ = l.claim.release(ctx)
	}
	f = l.releaseGrant(ctx)
	answered := f == nil || f.kind == "not_held"
	if answered && !c.f.ClaimFirst {
		_ = l.claim.release(ctx)
	}
	return f
}

func (l *lock) recordClaim(ctx context.Context) *failure {
	c, claim := l.c, l.claim
	if c.f.ClaimUnrecorded {
		return nil
	}
	c.mu.Lock()
	line := fmt.Sprintf("F %s %s %s =released", claim.key, claim.token, text(2*max(l.lease, claim.lease)))
	c.mu.Unlock()
	if c.f.RecordNotAwaited {
		go func() { _, _ = c.ask(ctx, line) }()
		return nil
	}
	x, f := c.ask(ctx, line)
	if f != nil {
		return f
	}
	if x.field(0) != "F" {
		return fail("not_held", "no", "the claim has ended")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	claim.expires = x.from.sent.Add(counted(duration(x.field(3)), false))
	claim.arm()
	return nil
}
