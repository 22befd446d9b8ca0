package client

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// Nobody waits for the answer to a fast release, or to the release of a claim. So the client's next
// acquire of the key must allow for one that has yet to reach the active node (SPEC.md 13.24).

// unawaited has the releases of that kind that have not ended, by key. Guarded by Client.mu.
type unawaited map[string]keyReleases

type keyReleases struct {
	count int
	only  *delivery // nil if there are or were several, as for a share
}

func (u unawaited) add(d *delivery) {
	if d.done || d.unawaited {
		return
	}
	d.unawaited = true
	r := keyReleases{count: u[d.key].count + 1}
	if r.count == 1 {
		r.only = d
	}
	u[d.key] = r
}

func (u unawaited) remove(d *delivery) {
	count := u[d.key].count - 1
	if count == 0 {
		delete(u, d.key)
		return
	}
	u[d.key] = keyReleases{count: count}
}

// ownReleases are the unawaited releases of its key that a call has found at its start.
type ownReleases struct {
	keyReleases
	began     time.Time
	refusedOn *conn     // where the call was answered T
	cancel    *delivery // of the call's nonce, if a server may have granted it
}

func (c *Client) ownReleasesOf(key string, now time.Time) ownReleases {
	own := ownReleases{keyReleases: c.unawaited[key], began: now}
	if c.owesUnawaited(key, now) {
		own.keyReleases = keyReleases{count: own.count + 1}
	}
	return own
}

// owesUnawaited reports whether an unawaited release of the key has stayed undelivered for its 5 s, and still is.
func (c *Client) owesUnawaited(key string, now time.Time) bool {
	return slices.ContainsFunc(c.due.owed, func(d *delivery) bool {
		return d.key == key && !d.done && d.lock.rel.unawaited && now.Before(d.lock.expires)
	})
}

// cameFirst reports whether the release certainly took effect before the call was refused.
func (own *ownReleases) cameFirst() bool {
	d := own.only
	if d == nil || d.lock.resumed() {
		return false // the R of a resumed lock waits for its claim's record, so the call may have passed it
	}
	return d.done && d.copies == 1 && d.last == own.refusedOn && (d.err == nil || errors.Is(d.err, ErrNotHeld))
}

// mayBeOwnLock reports whether the client's own released lock may be why the call has failed with err.
func (a *acquire) mayBeOwnLock(err error) bool { return a.own.count > 0 && errors.Is(err, ErrTimeout) }

// tryAfterReleases is for a finished call that has timed out. It waits for the releases that
// the call has found and for its own cancel, and tries once more if the releases may have come too late.
func (a *acquire) tryAfterReleases(ctx context.Context, timedOut error) (*Lock, error) {
	c, own := a.c, &a.own
	c.mu.Lock()
	var ends []chan struct{}
	if own.only == nil {
		ends = c.endsOf(func(d *delivery) bool { return d.unawaited && d.key == a.key && !d.start.After(own.began) })
	} else if !own.only.done {
		ends = append(ends, own.only.ending())
	}
	if own.cancel != nil && !own.cancel.done {
		ends = append(ends, own.cancel.ending())
	}
	c.mu.Unlock()
	for _, end := range ends {
		select {
		case <-end:
		case <-ctx.Done():
			return nil, &Error{Op: "acquire", Key: a.key, Outcome: OutcomeOf(timedOut), Err: contextError(ctx)}
		}
	}

	c.mu.Lock()
	cameFirst := own.cameFirst()
	mayStillHold := own.cancel != nil && own.cancel.err != nil && !c.closed
	if mayStillHold || c.owesUnawaited(a.key, time.Now()) {
		defer c.mu.Unlock()
		return nil, &Error{Op: "acquire", Key: a.key, Outcome: OutcomeOf(timedOut), Err: ErrTimeout, Unserved: true, Addrs: c.addrErrors(nil)}
	}
	c.mu.Unlock()
	if cameFirst {
		return nil, timedOut
	}
	p := a.params
	p.wait, p.lastTry = protocol.NoQueue, true
	l, err := c.acquire(ctx, a.key, p)
	e, failed := errors.AsType[*Error](err)
	if failed && OutcomeOf(timedOut) == MayHaveHappened {
		e.Outcome = MayHaveHappened
	}
	return l, err
}

// endsOf returns a channel for each chosen delivery, which is closed at its end.
func (c *Client) endsOf(chosen func(*delivery) bool) (ends []chan struct{}) {
	for d := c.due.head; d != nil; d = d.next {
		if chosen(d) {
			ends = append(ends, d.ending())
		}
	}
	return ends
}

// ending returns a channel that is closed at the end of a delivery that is not done.
func (d *delivery) ending() chan struct{} {
	if d.notify == nil {
		d.notify = make(chan struct{})
	}
	return d.notify
}
