package client

import (
	"context"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// acquire is one call, from its start to its end; also one that asks a question.
// This file has what the caller sees of it; attempt.go has its requests, and route.go
// the search for a server. It is in exactly one of these states:
//
//   - sent: req is pending on a connection;
//   - confirming: granted, and a K is on its way first (lease.go);
//   - waiting for a connection, in Client.noConn: for a dial, for one that is
//     silent, or for the time to ask all servers again;
//   - waiting for a further connection, in Client.noRoom (further.go);
//   - waiting behind an earlier call for its key (order.go), or its release (follow.go);
//   - finished: lock or err is set, done has a value.
//
// Everything but done and timer is guarded by Client.mu.
type acquire struct {
	c   *Client
	key string
	params

	// deadline is the end of the caller's limit; zero without one. An
	// acquire that does not wait has its start as deadline.
	deadline time.Time

	began     time.Time // zero if a long wait is not logged (longwait.go)
	waitsLong bool

	state acquireState
	lock  *Lock // confirming, finished
	err   error
	// holding is what the T that has ended the call says of the holder, or nil.
	holding *protocol.Holding

	attempts
	search
	own   ownReleases
	tries *tries // not nil while it is one of several tries

	older, younger     *acquire // the unfinished calls for the key
	next, prev         *acquire // Client.active
	nextWait, prevWait *acquire // Client.noConn or Client.noRoom

	done  chan struct{} // one value when finished
	timer *time.Timer   // the caller's, for the limit
}

type acquireState uint8

const (
	acquireNew acquireState = iota
	acquireSent
	acquireConfirming
	acquireNoConn
	acquireNoRoom
	acquireBehind
	acquireFinished
)

func (c *Client) newAcquire(key string, p params) *acquire {
	a := c.calls.acquire(c)
	a.key, a.params = key, p
	a.lease = p.lease.Truncate(time.Millisecond)
	return a
}

// begin enters an acquire among the unfinished ones.
func (c *Client) begin(a *acquire, now time.Time) {
	c.active.push(a)
	c.watchLongWait(a, now)
	if a.question == nil {
		c.joinOrder(a)
	}
	mayFollowOwn := len(c.unawaited)+len(c.due.owed) > 0 && a.question == nil && !a.lastTry
	if mayFollowOwn {
		a.own = c.ownReleasesOf(a.key, now)
	}
	a.unserved, a.dials = now, c.dials
	if a.wait != 0 {
		a.deadline = now.Add(max(a.wait, 0))
	}
}

// await is the caller's wait for the end of an acquire that has begun.
func (a *acquire) await(ctx context.Context) (*Lock, error) {
	c := a.c
	var limitReached <-chan time.Time // nil without a limit: a select pays for each channel
	if a.wait != 0 {
		limit := time.Until(a.deadline)
		if a.wait < 0 {
			limit += answerWay
		}
		a.timer.Reset(limit)
		defer a.timer.Stop()
		limitReached = a.timer.C
	}
	for {
		select {
		case <-a.done:
		case <-ctx.Done():
			c.mu.Lock()
			a.giveUp(contextError(ctx))
			c.mu.Unlock()
			<-a.done
		case <-limitReached:
			c.mu.Lock()
			more := a.limitReached(time.Now())
			c.mu.Unlock()
			if more > 0 {
				a.timer.Reset(more)
				continue
			}
			<-a.done
		}
		return a.lock, a.err
	}
}

// left is what is left of the caller's wait, as it is sent to a server. ok is
// false when nothing is.
func (a *acquire) left(now time.Time) (wait time.Duration, ok bool) {
	if a.wait <= 0 {
		return a.wait, true
	}
	if now.Equal(a.wholeAt) {
		return roundUp(a.wait), true
	}
	left := a.deadline.Sub(now)
	return roundUp(left), left > 0
}

// endsBefore reports whether an older acquire in q may have the later limit.
func (a *acquire) endsBefore(q *pendingQueue) bool {
	if a.deadline.IsZero() {
		return false
	}
	return q.unlimited || q.latest.After(a.deadline)
}

// limitReached is called by the caller's timer: at the limit, and again when
// the answer has had its time on the way. It returns how long to wait yet, 0
// if the acquire is finished.
func (a *acquire) limitReached(now time.Time) time.Duration {
	if a.state == acquireFinished {
		return 0
	}
	if left := a.deadline.Add(answerWay).Sub(now); left > 0 && a.req != nil && !a.heldBack() {
		return left
	}
	switch a.state {
	case acquireNoConn:
		a.unservedAtEnd = true
	case acquireNoRoom, acquireBehind:
		// It has waited for the key only if earlier calls are in a queue.
		a.unservedAtEnd = a.req != nil || a.refused || !slices.ContainsFunc(a.c.endpoints, func(s *endpoint) bool {
			return s.conn.usable() && s.conn.pend.acquires[a.key] != nil
		})
		if a.reasons == nil && a.older != nil {
			a.reasons = a.older.reasons
		}
	case acquireSent:
		// A server that has it in line answers T at the limit.
		if !a.behind() {
			a.unservedAtEnd = true
			a.note(a.req.conn.endpoint, "no answer in time")
		}
	}
	if a.awaitsServer && a.unservedAtEnd && !a.isIgnored(now) {
		a.unservedAtEnd = false
		return answerWay
	}
	a.giveUp(ErrTimeout)
	return 0
}

// heldBack reports whether an older acquire of the key with a later limit
// stands before this one on its connection: no answer can come in time, and
// none would be a grant.
func (a *acquire) heldBack() bool {
	if a.state != acquireSent || a.wait < 0 {
		return false
	}
	for r := a.req.queue.head; r != a.req; r = r.behind {
		if r.deadline.IsZero() || r.deadline.After(a.deadline) {
			return true
		}
	}
	return false
}

// behind reports whether an older acquire of the key whose caller still waits
// stands before this one on its connection, so that a server that serves may
// owe this one's answer too.
func (a *acquire) behind() bool {
	for r := a.req.queue.head; r != a.req; r = r.behind {
		if _, waits := r.owner.(*acquire); waits {
			return true
		}
	}
	return false
}

// giveUp ends the acquire for its caller before an answer came.
func (a *acquire) giveUp(reason error) {
	if a.state == acquireFinished {
		return
	}
	outcome := a.outcome()
	if a.state == acquireSent || a.state == acquireConfirming {
		outcome = MayHaveHappened
	}
	a.finish(nil, reason, outcome)
}

// finish hands the result to the caller, and leaves nothing behind at the
// servers.
func (a *acquire) finish(lock *Lock, err error, outcome Outcome) {
	c := a.c
	unserved := err == ErrTimeout && (a.unservedAtEnd || a.state == acquireNoConn)
	var origin *conn
	switch a.state {
	case acquireSent:
		switch r := a.req; {
		case r == nil: // just answered
		case r.nonce.none():
			r.owner = (*abandoned)(c)
		default:
			r.owner = nil
			origin, a.dangling = r.conn, true
		}
		a.req = nil
	case acquireConfirming:
		if r := a.req; r != nil {
			r.owner = nil
			a.req = nil
			a.lock.giveBack(time.Now())
			a.dangling = false
		}
	case acquireNoConn:
		c.noConn.remove(a)
	case acquireNoRoom:
		c.noRoom.remove(a)
	case acquireBehind:
		a.leaveBarrier()
	}
	for _, r := range a.asked {
		if lock != nil {
			r.token = lock.token // the client may have forgotten it when r is answered
		}
	}
	a.abandonAsked()
	if err != nil && a.dangling && !a.nonce.none() && !c.closed {
		triesAgain := a.tries != nil || a.own.count > 0
		a.own.cancel = &delivery{c: c, op: opC, key: a.key, nonce: a.nonce, origin: origin, ofTry: triesAgain}
		c.due.add(a.own.cancel, time.Now())
	}
	if a.againTimer != nil {
		a.againTimer.Stop()
		a.again = time.Time{}
	}
	a.state = acquireFinished
	a.lock = lock
	if err != nil {
		e := &Error{Op: "acquire", Key: a.key, Outcome: outcome, Err: err, Unserved: unserved}
		if h := a.holding; h != nil {
			e.Held, e.By, e.HeldFor, e.Waiting = true, h.By, h.HeldFor, h.Waiting
		}
		switch {
		case err == ErrNoConnection || err == ErrNoActive || unserved:
			e.Addrs = c.addrErrors(a.reasons)
		case err == ErrTimeout && len(a.reasons) > 0:
			e.Addrs = slices.Clone(a.reasons)
		}
		a.err = e
	}
	c.active.remove(a)
	if a.question == nil {
		c.leaveOrder(a)
	}
	if c.late != nil {
		c.late.acquires = append(c.late.acquires, a)
		return
	}
	a.done <- struct{}{}
}
