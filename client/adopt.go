package client

import (
	"context"
	"fmt"
	"time"

	"github.com/stile-lock/stile/protocol"
)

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
	l.c.lifelines.untie(l)
	if l.resumed() {
		l.claim.detach()
		return l.key, l.token
	}
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	l.passOn()
	return l.key, l.token
}

// passOn has the client send nothing more for the grant. The grant of a lost lock may still stand, so
// another process may resume that lock too.
func (l *Lock) passOn() {
	isReleased := l.rel.c != nil
	l.passedOn = l.passedOn || !isReleased
	l.end(ErrDetached)
}

// Adopt takes a grant over of which only key and token are known, such as one
// that another process was given, and returns its lock: it is a [Lock.Keep]
// by that process's successor. The lease ends after lease from now; 0 asks
// for the server's default, and the server may grant less. The token is all
// that a server asks for. Nothing tells the process that had the grant before:
// that one should [Lock.Detach] it, or its own keeps may shorten the lease.
//
// Adopt does not renew the lock, and does not protect against a second taker: if two
// callers adopt one grant, both hold it with one token. The errors are those of
// [Client.Resume], except [ErrAlreadyResumed].
//
// Deprecated: Call [Client.Resume], which renews the lock and lets only one caller have it.
func (c *Client) Adopt(ctx context.Context, key string, token uint64, lease time.Duration) (*Lock, error) {
	err := checkGrant(key, token)
	if err != nil {
		return nil, &Error{Op: "keep", Key: key, Outcome: DidNotHappen, Err: err}
	}
	now := time.Now()
	c.mu.Lock()
	l := c.held[grantID{key, token}]
	mine := l == nil
	if mine {
		l = c.enterAdopted(key, token, lease, now)
		l.limitHold(c.cfg.maxHold)
	}
	c.mu.Unlock()
	err = l.Keep(ctx, lease)
	if err != nil {
		l.failAdoption(err, now)
		return nil, err
	}
	if mine && c.cfg.onEvent != nil {
		l.startTrace(ctx)
	}
	return l, nil
}

// enterAdopted makes the lock for a grant that no server has confirmed yet.
func (c *Client) enterAdopted(key string, token uint64, lease time.Duration, now time.Time) *Lock {
	l := &Lock{c: c, key: key, token: token, asked: lease.Truncate(time.Millisecond), expires: now.Add(resendFor), adopting: true, granted: now}
	l.enter()
	return l
}

// failAdoption ends a lock whose first keep has failed, and corrects the reason in err. It locks Client.mu itself.
func (l *Lock) failAdoption(err error, began time.Time) {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	if !l.adopting {
		return
	}
	e := err.(*Error)
	l.check(time.Now())
	silent := l.state == lockLost && l.cause == ErrLeaseLost && !began.Add(resendFor).After(time.Now())
	l.end(ErrLeaseLost) // of no use to anybody; the grant stays as it is
	switch {
	case silent:
		e.Err, e.Addrs = ErrUndelivered, l.c.addrErrors(nil)
	case e.Err == ErrLeaseLost:
		e.Err = ErrNotHeld // by the server's word, not by a clock
	}
}

// Release gives back a grant of which only key and token are known, such as
// one that another process was given. It is tried as by [Lock.Release], with
// the same errors. Of [ErrNotHeld] with the outcome [MayHaveHappened] nobody
// can say whether an earlier copy of the same release ended the grant.
func (c *Client) Release(ctx context.Context, key string, token uint64) error {
	if err := checkGrant(key, token); err != nil {
		return &Error{Op: "release", Key: key, Outcome: DidNotHappen, Err: err}
	}
	c.mu.Lock()
	if l := c.held[grantID{key, token}]; l != nil {
		c.mu.Unlock()
		return l.Release(ctx)
	}
	d := &delivery{c: c, op: opR, key: key, token: token, notify: make(chan struct{})}
	d.callers.Add(1)
	defer d.callers.Add(-1)
	if c.closed {
		go c.afterClose.deliver(d)
	} else {
		c.due.add(d, time.Now())
	}
	c.mu.Unlock()
	return d.wait(ctx)
}

func checkGrant(key string, token uint64) error {
	if !protocol.ValidKey([]byte(key)) {
		return ErrBadKey
	}
	if token == 0 {
		return fmt.Errorf("%w: a token is 1 or more, never 0", ErrInvalid)
	}
	return nil
}
