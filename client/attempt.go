package client

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// attempts are the requests of one call, and the nonce that they share.
type attempts struct {
	req *request // the latest, while it is pending
	// asked are requests with the same nonce as req that are pending on
	// connections that fell silent. The first grant counts.
	asked []*request

	identity

	// wholeAt is when a quick barrier was answered. A first request that is sent then has
	// the caller's whole wait.
	wholeAt time.Time

	anews int  // starts with a fresh nonce, without a grant that can be used
	moves bool // it has moved on from a request without an answer
	lost  bool // a request was written and its answer lost: it may have happened
}

// identity is a nonce, and what servers may know of it.
type identity struct {
	nonce nonce
	born  uint64 // greater for a nonce that was made later
	// known: a server may have a place for the nonce, or a grant.
	known bool
	// dangling: a request under the nonce was lost or given up unanswered,
	// so that an acquire that ends without a lock is cancelled with C. One
	// that was only redirected is not: a place in the queue that no
	// connection claims ends by itself.
	dangling bool
	// from and fromOrder are the chain and the place there that the
	// nonce was moved from.
	from, fromOrder uint64
	// keepLeast becomes that of the lock: the K that was to confirm the grant may be unanswered.
	keepLeast time.Duration
}

// sendAcquire writes the acquire to n with what is left of its wait.
func (c *Client) sendAcquire(a *acquire, n *conn, now time.Time) {
	wait, ok := a.left(now)
	if !ok {
		a.unservedAtEnd = true // no server has said that the key is held
		a.finish(nil, ErrTimeout, a.outcome())
		return
	}
	if own := n.endpoint.home.conn; own != nil {
		a.tried.add(own.id)
	}
	a.state = acquireSent
	a.target = nil
	a.crowded = false
	if a.question != nil {
		a.sendQuestion(n, now)
		return
	}
	r := c.free.request()
	r.op = opA
	r.key = a.key
	r.owner = a
	r.deadline = a.deadline
	if a.tries != nil {
		wait, r.deadline = protocol.NoQueue, now
	}
	if n.resume {
		if a.clashesOn(n) || a.wouldOvertake() {
			c.cancelNonce(a, n, now)
		}
		if a.nonce.none() {
			a.freshNonce()
		}
		r.nonce = a.nonce
		r.from = a.from
		r.fromOrder = a.fromOrder
	}
	n.out = protocol.AppendAcquire(n.out, []byte(a.key), wait, a.lease, r.nonce.bytes(), a.share)
	if a.value != "" {
		n.out = append(protocol.AppendEscaped(append(n.out[:len(n.out)-1], " ="...), a.value), '\n')
	}
	n.sent(r, now)
	if r.chain = r.queue.head.chain; r.chain == 0 {
		c.chains++
		r.chain = c.chains
	}
	a.req = r
	c.nudge(a.younger, now)
}

// speaksAgain goes back to a request whose connection is not silent any more, if there is one.
func (a *acquire) speaksAgain() bool {
	for i, r := range a.asked {
		if r.conn.usable() {
			a.asked = slices.Delete(a.asked, i, i+1)
			a.state, a.req = acquireSent, r
			return true
		}
	}
	return false
}

func (a *acquire) freshNonce() {
	a.abandonAsked()
	a.identity = identity{nonce: a.c.nonces.next()}
	a.born = a.c.nonces.count
}

// abandonAsked leaves the requests on silent connections to themselves.
func (a *acquire) abandonAsked() {
	for _, r := range a.asked {
		r.owner = (*abandoned)(a.c)
	}
	a.asked = a.asked[:0]
}

// clashes reports whether the nonce of a moved acquire cannot stay on a
// connection that owes the answers in q. A server answers equal keys in the
// order of the requests; if it grants this acquire by its old place in the
// queue, before others that were sent first, the grant is held back behind
// answers that wait for its release. That cannot be when all those were moved
// from the same chain and stood before this one there.
func (a *identity) clashes(q *pendingQueue) bool {
	return a.known && (q.onlyFrom == 0 || q.onlyFrom != a.from || q.fromOrder >= a.fromOrder)
}

// mustNotAsk reports whether the nonce would have to be given up on n, although a
// silent server may still grant it.
func (a *acquire) mustNotAsk(n *conn) bool { return len(a.asked) > 0 && a.clashesOn(n) }

func (a *acquire) clashesOn(n *conn) bool {
	if !a.known {
		return false
	}
	q := n.pend.acquires[a.key]
	return q != nil && a.clashes(q)
}

// cancelNonce gives the old nonce up at n and starts anew.
func (c *Client) cancelNonce(a *acquire, n *conn, now time.Time) {
	c.due.add(&delivery{c: c, op: opC, key: a.key, nonce: a.nonce, origin: n}, now)
	a.freshNonce()
}

// answered is called for the A, and for those in asked.
func (a *acquire) answered(r *request, ans *protocol.Answer, now time.Time) {
	r.conn.admitted = true
	if r != a.req {
		a.asked = slices.DeleteFunc(a.asked, func(x *request) bool { return x == r })
		// A grant that the client knows may have been released (SPEC.md 13.10).
		isNewGrant := ans.Op == opA && !a.c.known(a.key, ans.Token)
		decides := isNewGrant || ans.Op == protocol.OpTimeout
		if a.state == acquireConfirming || !decides {
			(*abandoned)(a.c).answered(r, ans, now) // the later request decides
			return
		}
		a.stopAsking()
	}
	n := r.conn
	a.req = nil
	switch ans.Op {
	case opA:
		a.granted(r, ans, now)
	case opW:
		a.question.holder, a.question.named = holderOf(ans, n.line)
		a.finish(nil, nil, Happened)
	case protocol.OpTimeout:
		// A node that holds requests answers T at their limit, and knows nothing of their nonces. Only a
		// request without a wait has no limit there (SPEC.md 13.6).
		hadNoWait := a.wait < 0 || a.tries != nil
		if !r.nonce.none() && hadNoWait {
			// The nonce is spent, wherever it was seen.
			a.dangling = false
			a.moves = false
			a.lost = false
		}
		if a.tries != nil && (a.wait == 0 || now.Before(a.deadline)) {
			a.state, a.identity = acquireNew, identity{}
			a.newRound()
			a.c.route(a, now) // to join the queue
			return
		}
		if a.refused && now.Sub(r.sent) <= heldTop && !a.awaitsServer {
			// A node that holds a request says T too when the limit passes.
			a.note(n.endpoint, "answered that the wait is over, but may not have served")
			a.unservedAtEnd = true
		}
		a.own.refusedOn = n
		holding, named := protocol.ParseHolding(n.line)
		if named {
			a.holding = new(holding)
		}
		a.finish(nil, ErrTimeout, a.outcome())
	case protocol.OpMoved:
		a.unanswered(r, now)
		a.moved(r, ans.Addr, now)
	case protocol.OpError:
		a.failed(r, ans, now)
	default:
		panic("client: answer " + ans.Op.String() + " to an acquire")
	}
}

// stopAsking ends what the acquire does at the moment, as an earlier request
// was answered.
func (a *acquire) stopAsking() {
	switch a.state {
	case acquireSent:
		a.asked = append(a.asked, a.req)
	case acquireNoConn:
		a.c.noConn.remove(a)
	case acquireNoRoom:
		a.c.noRoom.remove(a)
	case acquireBehind:
		a.leaveBarrier()
	}
	a.state = acquireNew
}

func (a *acquire) moved(r *request, addr []byte, now time.Time) {
	n := r.conn
	if !a.nonce.none() {
		// A node that handed over has handed over its queue too.
		a.known = true
		a.from = r.chain
		a.fromOrder = r.order
	}
	s, err := a.c.follow(n, addr, now)
	if err != nil {
		a.note(n.endpoint, fmt.Sprintf("redirect to %s refused: %v", shown(string(addr)), err))
	} else {
		a.note(n.endpoint, "redirects to "+shown(string(addr)))
		a.target = s
		if s.conn == nil {
			s.demand(now)
		}
	}
	a.c.route(a, now)
}

func (a *acquire) failed(r *request, ans *protocol.Answer, now time.Time) {
	n := r.conn
	if ans.Code == protocol.CodeSuperseded && a.dangling {
		// A server has read an older request of this call after this one (SPEC.md 13.10).
		a.note(n.endpoint, "answered "+ans.Code.String())
		a.moveOn(r, now)
		return
	}
	if a.needsValue() && (ans.Code == protocol.CodeUnknownOp || ans.Code == protocol.CodeBadRequest) {
		a.valueRefused(r, now)
		return
	}
	if a.question != nil && ans.Code == protocol.CodeNotHeld {
		a.finish(nil, nil, Happened)
		return
	}
	switch ans.Code {
	case protocol.CodeNoActive, protocol.CodeStopping:
		a.unanswered(r, now)
		a.refused = true
		reason := "answered " + ans.Code.String()
		if len(ans.Text) > 0 {
			reason += ": " + shown(string(ans.Text)) // it may name a node that the cluster waits for
		}
		a.note(n.endpoint, reason)
		a.c.route(a, now)
	case protocol.CodeLimit:
		a.note(n.endpoint, "answered "+ans.Code.String())
		a.c.route(a, now)
	case protocol.CodeSpent:
		a.startAnew(n, serverError(ans), now)
	default:
		outcome := outcomeOfCode(ans.Code)
		if outcome == DidNotHappen {
			outcome = a.outcome()
		} else {
			a.dangling = !a.nonce.none()
		}
		a.finish(nil, serverError(ans), outcome)
	}
}

// valueRefused moves on from a node that has listed too much, as one that has just started
// may. The active node may have values all the same (SPEC.md 13.20).
func (a *acquire) valueRefused(r *request, now time.Time) {
	n := r.conn
	if !n.cluster {
		a.finish(nil, errNoValues, a.outcome())
		return
	}
	n.lacksValues(r, now)
	a.note(n.endpoint, "has no values")
	a.c.route(a, now)
}

// startAnew asks again with a fresh nonce, on the same connection if it
// lives. A server that never lets an acquire get anywhere ends it with err.
func (a *acquire) startAnew(n *conn, err error, now time.Time) {
	a.abandonAsked()
	a.identity = identity{}
	if a.anews++; a.anews > anewsTop {
		a.finish(nil, err, a.outcome())
		return
	}
	if n.live && n.pend.hasRoom() {
		a.c.sendAcquire(a, n, now)
		return
	}
	a.c.route(a, now)
}

// dropped is called when the connection ended before the answer: the acquire
// moves on by itself, with the same nonce.
func (a *acquire) dropped(r *request, reason error, now time.Time) {
	a.note(r.conn.endpoint, reason.Error())
	a.noteRefusal(r.conn.endpoint, reason)
	if r != a.req {
		a.asked = slices.DeleteFunc(a.asked, func(x *request) bool { return x == r })
		return
	}
	a.moveOn(r, now)
}

// noteRefusal adds the error with which a server has closed the connection, such as limit (SPEC.md 11.5), to
// the reason that was just noted.
func (a *acquire) noteRefusal(s *endpoint, reason error) {
	var refusal *ServerError
	i := slices.IndexFunc(a.reasons, func(e AddrError) bool { return e.Addr == s.addr.text })
	if i >= 0 && errors.As(reason, &refusal) {
		a.reasons[i].Err = reason
	}
}

// askElsewhere is called when the connection of r fell silent. The same nonce
// may be sent twice, so the acquire moves on, and r counts still.
func (a *acquire) askElsewhere(r *request, now time.Time) {
	repeatable := !r.nonce.none() || a.question != nil
	if r != a.req || a.state != acquireSent || !repeatable {
		return
	}
	a.note(r.conn.endpoint, "silent")
	a.asked = append(a.asked, r)
	a.moveOn(r, now)
}

func (a *acquire) moveOn(r *request, now time.Time) {
	a.req = nil
	a.unanswered(r, now)
	// An address that refused while the request waited may be up by now. Quick losses in a row
	// don't count, or a server that drops every request would keep the call going for ever.
	if !a.moves || now.Sub(r.sent) > heldTop {
		a.dials = a.c.dials
	}
	a.moves = true
	a.lost = a.lost || !r.conn.overLimit
	if !r.nonce.none() {
		a.known, a.dangling = true, true
		a.from, a.fromOrder = r.chain, r.order
	}
	a.c.route(a, now)
}

// outcome is that of an acquire that ends without a grant by the last answer:
// it did not happen, unless an earlier request's answer was lost.
func (a *attempts) outcome() Outcome {
	if a.lost {
		return MayHaveHappened
	}
	return DidNotHappen
}

// abandoned owns an acquire that nobody waits for: one without a nonce whose
// caller has gone, or one that was asked elsewhere too. A late grant is given
// back at once, unless it is the very one that the call got elsewhere.
type abandoned Client

func (x *abandoned) answered(r *request, a *protocol.Answer, now time.Time) {
	if c := (*Client)(x); a.Op == opA && !c.disconnected && a.Token != r.token && !c.known(r.key, a.Token) {
		c.giveBack(r.key, a.Token, r.conn, now)
	}
}

func (x *abandoned) dropped(*request, error, time.Time) {}

// giveBack releases a grant that nobody will use.
func (c *Client) giveBack(key string, token uint64, origin *conn, now time.Time) {
	c.past.add(key, token)
	c.due.add(&delivery{c: c, op: opR, key: key, token: token, origin: origin}, now)
}
