package client

import (
	"time"

	"github.com/stile-lock/stile/protocol"
)

// The calls for one key reach the server's queue in the order in which they were made
// (SPEC.md 13.17). Each call looks only at the one before it, which has done the same.

func (c *Client) joinOrder(a *acquire) {
	if a.older = c.youngest[a.key]; a.older != nil {
		a.older.younger = a
	}
	c.youngest[a.key] = a
}

func (c *Client) leaveOrder(a *acquire) {
	if a.older != nil {
		a.older.younger = a.younger
	}
	switch {
	case a.younger != nil:
		a.younger.older = a.older
		c.nudge(a.younger, time.Now())
	case a.older != nil:
		c.youngest[a.key] = a.older
	default:
		delete(c.youngest, a.key)
	}
}

// ahead returns the request that a must not overtake: nil if the call before it has reached
// the queue, or there is none. ok is false while that call has no request out.
func (a *acquire) ahead() (r *request, ok bool) {
	switch p := a.older; {
	case p == nil || p.state == acquireConfirming:
		return nil, true
	case p.state != acquireSent || p.req == nil || !p.req.conn.usable():
		return nil, false
	case p.tries != nil && p.tries.all[0] == p && p.wait >= 0:
		return nil, false // if the try fails, its call asks again
	case p.req.reached:
		return nil, true
	default:
		return p.req, true
	}
}

// wouldOvertake reports whether the nonce may have a place before that of the call before,
// because that one has started anew.
func (a *acquire) wouldOvertake() bool {
	return a.known && len(a.asked) == 0 && a.older != nil && a.older.born > a.born
}

// keepOrder is for a call whose predecessor is pending on m, and that would use n otherwise;
// chosen says that the rotation or a redirect wants n's address. The call follows on m, or
// waits. keepOrder returns false if it has no connection to use.
func (c *Client) keepOrder(a *acquire, m, n *conn, chosen bool, now time.Time) bool {
	here, canLeave := a.fit(m), m.resume && !a.older.req.barrierFailed
	if p := a.older; p.refused && p.older == nil && m.resume {
		// The node may refuse p again, and begin to serve just before this one.
		here, n = fitNot, m
	}
	better := n != nil && (a.fit(n) > here || (chosen && !n.endpoint.addr.same(m.endpoint.addr)))
	switch {
	case here != fitNot && (!better || !canLeave):
		c.sendAcquire(a, m, now)
	case !canLeave:
		a.state = acquireBehind
	case n == nil:
		return false
	case m.pend.count >= barriersTop:
		c.awaitRoom(a)
	default:
		r := c.free.request()
		r.op = opC
		r.key = a.key
		r.nonce = c.nonces.next()
		r.owner = (*barrier)(a)
		m.out = protocol.AppendCancel(m.out, []byte(a.key), r.nonce.bytes())
		m.sent(r, now)
		a.state, a.req = acquireBehind, r
	}
	return true
}

// nudge lets a call go on that waits behind another, which has been sent or has ended. That
// nudges the next one in turn: in a loop, since there may be 100,000.
func (c *Client) nudge(a *acquire, now time.Time) {
	if a == nil || a.state != acquireBehind {
		return
	}
	if c.nudged = a; c.nudging {
		return
	}
	for c.nudging = true; c.nudged != nil; {
		a, c.nudged = c.nudged, nil
		a.leaveBarrier()
		c.route(a, now)
	}
	c.nudging = false
}

// nudgeAll is for a connection that was silent, and speaks again.
func (n *conn) nudgeAll(now time.Time) {
	for r := n.pend.first; r != nil; r = r.next {
		if a, ok := r.owner.(*acquire); ok {
			n.c.nudge(a.younger, now)
		}
	}
}

// barrier owns a C with a nonce that no acquire has. Its answer proves that the earlier requests
// for the key on its connection have taken effect (SPEC.md 3.4).
type barrier acquire

func (b *barrier) answered(r *request, ans *protocol.Answer, now time.Time) {
	a := (*acquire)(b)
	a.req = nil
	if p, _ := a.ahead(); p != nil && p.conn == r.conn && p.order < r.order {
		p.reached, p.barrierFailed = ans.Op == opC, ans.Op != opC
	}
	if a.nonce.none() && a.wait > 0 && now.Before(a.deadline) && a.wait-a.deadline.Sub(now) < answerWay/2 {
		a.wholeAt = now
	}
	a.c.nudge(a, now)
}

// The call before was on the same connection, and nudges this one when it is sent again.
func (b *barrier) dropped(*request, error, time.Time) { b.req = nil }

func (a *acquire) leaveBarrier() {
	if a.req != nil {
		a.req.owner, a.req = nil, nil
	}
}
