package client

import (
	"context"
	"errors"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/stile-lock/stile/protocol"
)

// claim ties a resumed lock to a second lock, which proves that no other caller has
// resumed it (SPEC.md 13.22). Both locks point to it. Guarded by Client.mu.
type claim struct {
	lock  *Lock // the user's; nil if Resume has failed before it made one
	proof *Lock
}

// claimKeyTop leaves room for the suffix with the longest token.
const claimKeyTop = 226

func claimKey(key string, token uint64) string {
	end := min(len(key), claimKeyTop)
	for end > 0 && end < len(key) && !utf8.RuneStart(key[end]) {
		end--
	}
	return key[:end] + "#resumed-" + strconv.FormatUint(token, 10)
}

// resumed reports whether l is a lock that [Client.Resume] has made.
func (l *Lock) resumed() bool { return l.claim != nil && l.claim.lock == l }

// mayBeAnothers reports whether another caller may have resumed the lock by now. Then
// nothing must be sent for it.
func (l *Lock) mayBeAnothers(now time.Time) bool {
	claimHasEnded := l.resumed() && !l.claim.stands(now)
	return l.passedOn || claimHasEnded
}

// stands reports whether the claim still keeps other callers out.
func (cl *claim) stands(now time.Time) bool {
	p := cl.proof
	return (p.state == lockHeld || p.state == lockDetached) && now.Before(p.expires)
}

// ended is called when either of the two locks has ended.
func (cl *claim) ended(l *Lock) {
	switch {
	case l == cl.lock:
		cl.proof.end(ErrDetached) // it lasts until its release, or to the end of its lease
	case cl.lock == nil:
	case l.cause == ErrClosed:
		cl.lock.end(ErrClosed)
	default:
		cl.lock.end(ErrLeaseLost)
	}
}

// appendRecord appends the F with which the release of the lock begins. All holders of the lock have one
// token, so the claim must outlast the lock: else a late R could end the lock of the next caller.
func (cl *claim) appendRecord(out []byte) []byte {
	p := cl.proof
	lease := min(2*max(cl.lock.lease, p.lease), protocol.MaxSeconds)
	return protocol.AppendFinish(out, []byte(p.key), p.token, lease, []byte("released"))
}

// release lets the next caller resume the lock. It returns nil if the claim has ended before.
func (cl *claim) release(now time.Time) *delivery {
	if !cl.stands(now) {
		return nil
	}
	p := cl.proof
	p.end(ErrDetached)
	p.state = lockReleased // a detached lock would send no release
	d := p.startRelease(now)
	p.c.unawaited.add(d)
	return d
}

// copyFor returns a copy of a lost lock and its claim, which c can only release. It locks Client.mu itself.
func (cl *claim) copyFor(c *Client) *Lock {
	cl.lock.c.mu.Lock()
	defer cl.lock.c.mu.Unlock()
	twin := &claim{}
	copyOf := func(l *Lock) *Lock {
		return &Lock{c: c, key: l.key, token: l.token, lease: l.lease, expires: l.expires, state: l.state, cause: l.cause, claim: twin}
	}
	twin.lock = copyOf(cl.lock)
	twin.proof = copyOf(cl.proof)
	return twin.lock
}

// detach is [Lock.Detach] of a resumed lock. The program may exit next, so the release
// of the claim is waited for like a fast release. It locks Client.mu itself.
func (cl *claim) detach() {
	c, now := cl.lock.c, time.Now()
	c.lockToWrite()
	var d *delivery
	cl.lock.check(now)
	held := cl.lock.state == lockHeld
	fast := cl.proof.mayReleaseFast(now)
	cl.lock.passOn()
	if held {
		d = cl.release(now)
		d.beginBlockWait(fast)
	}
	c.unlockAndWrite()
	_ = d.waitInBlock() // at worst the claim ends with its lease
}

// keep gives the lease to the claim first, so that the claim never is the one that is
// renewed too rarely.
func (cl *claim) keep(ctx context.Context, lease time.Duration) error {
	err := cl.proof.send(ctx, &keep{lease: lease, setsAsked: lease > 0})
	e, failed := errors.AsType[*Error](err)
	if failed && cl.lock.ended() == nil {
		e.Key = cl.lock.key
		return e
	}
	return cl.lock.send(ctx, &keep{lease: lease, setsAsked: lease > 0})
}

// releaseClaims detaches the resumed locks that a closing client leaves held (SPEC.md 13.31).
func (c *Client) releaseClaims(now time.Time) {
	for _, l := range c.held {
		if l.resumed() {
			l.end(ErrClosed)
			c.lifelines.owe(l)
			l.claim.release(now)
		}
	}
}
