package client

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// acquire is one logical acquire, from the call to its end. It is in exactly
// one of these states:
//
//   - sent: req is pending on a connection;
//   - confirming: granted, and a K is on its way first (lease.go);
//   - waiting for a connection, in Client.noConn: for a dial, for one that is
//     silent, or for the time to ask all servers again;
//   - waiting for capacity on a connection, in Client.noRoom;
//   - finished: lock or err is set, done has a value.
//
// Everything but done and timer is guarded by Client.mu.
type acquire struct {
	c     *Client
	key   string
	wait  time.Duration // as the caller gave it
	lease time.Duration // as asked; 0 for the server's default
	share uint16        // as in protocol.Request; 0 for a lock

	// deadline is the end of the caller's limit; zero without one. An
	// acquire that does not wait has its start as deadline.
	deadline time.Time

	state acquireState
	req   *request // sent, confirming
	lock  *Lock    // confirming, finished
	err   error

	// asked are requests with the same nonce as req that are pending on
	// connections that fell silent. The first grant counts.
	asked []*request

	nonce nonce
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

	// A round asks every live connection once (by id).
	tried  idSet
	target *endpoint // where a redirect leads
	rounds int       // in which no server served it
	dials  uint64    // Client.dials when the round began

	unserved time.Time // since when no server serves it: the call, or its last place in the queue
	refused  bool      // since then, a server said that it serves nobody

	anews   int  // starts with a fresh nonce, without a grant that can be used
	lost    bool // a request was written and its answer lost: it may have happened
	reasons []AddrError

	// unservedAtEnd: at the end of the limit nothing tells that a server has
	// or had it in line.
	unservedAtEnd bool

	again      time.Time // when all servers are asked again; zero if that is not due
	againTimer *time.Timer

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
	acquireFinished
)

// begin starts an acquire and returns how long its caller's timer is to run
// at first, below 0 for no limit.
func (c *Client) begin(a *acquire, now time.Time) (limit time.Duration) {
	c.active.push(a)
	a.unserved, a.dials = now, c.dials
	switch {
	case a.wait < 0:
		a.deadline, limit = now, answerWay
	case a.wait == 0:
		limit = -1
	default:
		a.deadline, limit = now.Add(a.wait), a.wait
	}
	c.route(a, now)
	return limit
}

// left is what is left of the caller's wait, as it is sent to a server. ok is
// false when nothing is.
func (a *acquire) left(now time.Time) (wait time.Duration, ok bool) {
	if a.wait <= 0 {
		return a.wait, true
	}
	left := a.deadline.Sub(now)
	return roundUp(left), left > 0
}

// route finds the next thing to do for an acquire that is not pending
// anywhere: ask the next connection, wait for one, or end.
func (c *Client) route(a *acquire, now time.Time) {
	a.state = acquireNew
	for i, r := range a.asked {
		if r.conn.usable() { // it speaks again
			a.asked = slices.Delete(a.asked, i, i+1)
			a.state, a.req = acquireSent, r
			return
		}
	}
	if s := a.target; s != nil {
		a.target = nil
		if n := s.conn; n.usable() && a.share != 0 && !n.share {
			a.finish(nil, errNoShares, a.outcome())
			return
		} else if n.usable() && !a.tried.has(n.id) && n.pend.hasRoomFor(a.key) && !a.mustNotAsk(n) {
			c.sendAcquire(a, n, now)
			return
		}
	}
	n, full := c.pickAcquire(a)
	switch {
	case n != nil:
		c.passCursor(n.endpoint)
		c.sendAcquire(a, n, now)
	case full:
		a.state = acquireNoRoom
		c.noRoom.push(a)
	default:
		c.unserved(a, now)
	}
}

// unserved is for an acquire that every live connection was asked for in vain.
// While there is one, all are asked again after a pause; else it ends as soon
// as every address was dialled in vain. A connection that comes up meanwhile is
// asked at once.
func (c *Client) unserved(a *acquire, now time.Time) {
	connected, dialling, able := false, false, false
	for _, s := range c.endpoints {
		switch {
		case s.conn != nil && s.conn.live:
			connected = true
			able = able || a.share == 0 || s.conn.share
		case s.dialled <= a.dials:
			s.demand(now)
			dialling = true
		}
	}
	if connected && !dialling && !able {
		a.finish(nil, errNoShares, a.outcome())
		return
	}
	pause := retryPause(a.rounds)
	if connected && dialling {
		pause = retryMax // the connection may be the one that is needed
	}
	if a.again.IsZero() || a.again.Sub(now) > pause {
		goOn := connected || c.cfg.retryUnreachable && !dialling && !c.unauthorized()
		switch {
		case goOn && now.Add(pause).Sub(a.unserved) <= c.cfg.retryFor:
			a.askAgain(now, pause)
		case dialling:
		case connected:
			a.finish(nil, ErrNoActive, a.outcome())
			return
		default:
			a.finish(nil, ErrNoConnection, a.outcome())
			return
		}
	}
	a.state = acquireNoConn
	c.noConn.push(a)
}

var errNoShares = fmt.Errorf("%w: the servers know only locks, not shares: upgrade them", errors.ErrUnsupported)

// retryPause is the pause after the nth failure in a row, from 0.
func retryPause(n int) time.Duration { return min(retryMin<<min(n, 10), retryMax) }

// askAgain begins the next round after a pause.
func (a *acquire) askAgain(now time.Time, pause time.Duration) {
	if a.againTimer != nil {
		a.againTimer.Stop()
	}
	this := now.Add(pause)
	a.again = this
	a.againTimer = time.AfterFunc(pause, func() {
		c := a.c
		c.mu.Lock()
		defer c.mu.Unlock()
		if a.again != this {
			return
		}
		a.newRound()
		a.rounds++
		if a.state == acquireNoConn {
			c.noConn.remove(a)
			c.route(a, time.Now())
		}
	})
}

func (a *acquire) newRound() {
	a.tried, a.target, a.again, a.dials = a.tried[:0], nil, time.Time{}, a.c.dials
}

// wake lets every acquire that waits for a connection go on, oldest first,
// after a dial ended, a connection became live, or a silent one spoke again.
func (c *Client) wake(now time.Time) {
	for last := c.noConn.tail; last != nil; {
		a := c.noConn.pop()
		c.route(a, now) // may put it in line again, at the end
		if a == last {
			return
		}
	}
}

// fill lets acquires go on that wait for capacity, while there is any.
func (c *Client) fill(now time.Time) {
	for c.noRoom.head != nil {
		a := c.noRoom.pop()
		if c.route(a, now); a.state == acquireNoRoom {
			c.noRoom.remove(a)
			c.noRoom.pushFront(a) // it keeps its turn
			return
		}
	}
}

// sendAcquire writes the acquire to n with what is left of its wait.
func (c *Client) sendAcquire(a *acquire, n *conn, now time.Time) {
	wait, ok := a.left(now)
	if !ok {
		a.unservedAtEnd = true // no server has said that the key is held
		a.finish(nil, ErrTimeout, a.outcome())
		return
	}
	a.tried.add(n.id)
	a.state = acquireSent
	r := c.free.request()
	r.op, r.key, r.owner, r.deadline = opA, a.key, a, a.deadline
	if n.resume {
		if a.clashesOn(n) {
			c.cancelNonce(a, n, now)
		}
		if a.nonce.none() {
			a.freshNonce()
		}
		r.nonce, r.from, r.fromOrder = a.nonce, a.from, a.fromOrder
	}
	n.out = protocol.AppendAcquire(n.out, []byte(a.key), wait, a.lease, r.nonce.bytes(), a.share)
	n.sent(r, now)
	if r.chain = r.queue.head.chain; r.chain == 0 {
		c.chains++
		r.chain = c.chains
	}
	a.req = r
}

func (a *acquire) freshNonce() {
	a.abandonAsked()
	a.nonce = a.c.nonces.next()
	a.known, a.dangling, a.from, a.fromOrder = false, false, 0, 0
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
func (a *acquire) clashes(q *pendingQueue) bool {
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

// endsBefore reports whether an older acquire in q may have the later limit.
func (a *acquire) endsBefore(q *pendingQueue) bool {
	if a.deadline.IsZero() {
		return false
	}
	return q.unlimited || q.latest.After(a.deadline)
}

// cancelNonce gives the old nonce up at n and starts anew.
func (c *Client) cancelNonce(a *acquire, n *conn, now time.Time) {
	c.due.add(&delivery{c: c, op: opC, key: a.key, nonce: a.nonce, origin: n}, now)
	a.freshNonce()
}

// answered is called for the A, and for those in asked.
func (a *acquire) answered(r *request, ans *protocol.Answer, now time.Time) {
	if r != a.req {
		a.asked = slices.DeleteFunc(a.asked, func(x *request) bool { return x == r })
		if a.state == acquireConfirming || ans.Op != opA && ans.Op != protocol.OpTimeout {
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
	case protocol.OpTimeout:
		if !r.nonce.none() {
			a.dangling, a.lost = false, false // the nonce is spent, wherever it was seen
		}
		if a.refused && now.Sub(r.sent) <= heldTop {
			// A node that holds a request says T too when the limit passes.
			a.note(n.endpoint, "answered that the wait is over, but may not have served")
			a.unservedAtEnd = true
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
	}
	a.state = acquireNew
}

// unanswered is called when r ended without being served. Had it been
// unanswered for longer than a node holds a request while it does not know the
// active one, it stood in the queue: the time for going on counts from here.
func (a *acquire) unanswered(r *request, now time.Time) {
	if now.Sub(r.sent) > heldTop {
		a.unserved, a.refused, a.rounds = now, false, 0
	}
}

func (a *acquire) moved(r *request, addr []byte, now time.Time) {
	n := r.conn
	if !a.nonce.none() {
		// A node that handed over has handed over its queue too.
		a.known, a.from, a.fromOrder = true, r.chain, r.order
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
	switch ans.Code {
	case protocol.CodeNoActive, protocol.CodeStopping:
		a.unanswered(r, now)
		a.refused = true
		a.note(n.endpoint, "answered "+ans.Code.String())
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

// startAnew asks again with a fresh nonce, on the same connection if it
// lives. A server that never lets an acquire get anywhere ends it with err.
func (a *acquire) startAnew(n *conn, err error, now time.Time) {
	a.abandonAsked()
	a.nonce = nonce{}
	a.known, a.dangling, a.from, a.fromOrder = false, false, 0, 0
	if a.anews++; a.anews > anewsTop {
		a.finish(nil, err, a.outcome())
		return
	}
	if n.live {
		a.c.sendAcquire(a, n, now)
		return
	}
	a.c.route(a, now)
}

// dropped is called when the connection ended before the answer: the acquire
// moves on by itself, with the same nonce.
func (a *acquire) dropped(r *request, reason error, now time.Time) {
	a.note(r.conn.endpoint, reason.Error())
	if r != a.req {
		a.asked = slices.DeleteFunc(a.asked, func(x *request) bool { return x == r })
		return
	}
	a.moveOn(r, now)
}

// askElsewhere is called when the connection of r fell silent. The same nonce
// may be sent twice, so the acquire moves on, and r counts still.
func (a *acquire) askElsewhere(r *request, now time.Time) {
	if r != a.req || a.state != acquireSent || r.nonce.none() {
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
	if !a.lost || now.Sub(r.sent) > heldTop {
		a.dials = a.c.dials
	}
	a.lost = true
	if !r.nonce.none() {
		a.known, a.dangling = true, true
		a.from, a.fromOrder = r.chain, r.order
	}
	a.c.route(a, now)
}

// unauthorized reports whether every server refuses the client's secret.
// Soon to show it again would change nothing, and servers count wrong ones.
func (c *Client) unauthorized() bool {
	for _, s := range c.endpoints {
		var refused *ServerError
		if !errors.As(s.lastErr, &refused) || refused.Code != protocol.CodeUnauthorized {
			return false
		}
	}
	return true
}

// outcome is that of an acquire that ends without a grant by the last answer:
// it did not happen, unless an earlier request's answer was lost.
func (a *acquire) outcome() Outcome {
	if a.lost {
		return MayHaveHappened
	}
	return DidNotHappen
}

// note keeps, for the error, what became of the acquire at an address.
func (a *acquire) note(s *endpoint, reason string) {
	for i := range a.reasons {
		if a.reasons[i].Addr == s.addr.text {
			a.reasons[i].Reason = reason
			return
		}
	}
	a.reasons = append(a.reasons, AddrError{Addr: s.addr.text, Reason: reason})
}

// limitReached is called by the caller's timer: at the limit, and again when
// the answer has had its time on the way. It returns how long to wait yet, 0
// if the acquire is finished.
func (a *acquire) limitReached(now time.Time) time.Duration {
	if a.state == acquireFinished {
		return 0
	}
	if left := a.deadline.Add(answerWay).Sub(now); left > 0 && a.state != acquireNoConn && a.state != acquireNoRoom && !a.heldBack() {
		return left
	}
	switch a.state {
	case acquireNoConn:
		a.unservedAtEnd = true
	case acquireNoRoom:
		a.unservedAtEnd = !slices.ContainsFunc(a.c.endpoints, func(s *endpoint) bool {
			return s.conn.usable() && s.conn.pend.acquires[a.key] != nil
		})
	case acquireSent:
		// A server that has it in line answers T at the limit.
		if !a.behind() {
			a.unservedAtEnd = true
			a.note(a.req.conn.endpoint, "no answer in time")
		}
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
	}
	a.abandonAsked()
	if err != nil && a.dangling && !a.nonce.none() && !c.closed {
		c.due.add(&delivery{c: c, op: opC, key: a.key, nonce: a.nonce, origin: origin}, time.Now())
	}
	if a.againTimer != nil {
		a.againTimer.Stop()
		a.again = time.Time{}
	}
	a.state = acquireFinished
	a.lock = lock
	if err != nil {
		e := &Error{Op: "acquire", Key: a.key, Outcome: outcome, Err: err, Unserved: unserved}
		switch {
		case err == ErrNoConnection || err == ErrNoActive || unserved:
			e.Addrs = c.addrErrors(a.reasons)
		case err == ErrTimeout && len(a.reasons) > 0:
			e.Addrs = slices.Clone(a.reasons)
		}
		a.err = e
	}
	c.active.remove(a)
	if c.late != nil {
		c.late.acquires = append(c.late.acquires, a)
		return
	}
	a.done <- struct{}{}
}

// abandoned owns an acquire that nobody waits for: one without a nonce whose
// caller has gone, or one that was asked elsewhere too. A late grant is given
// back at once, unless it is the very one that the call got elsewhere.
type abandoned Client

func (x *abandoned) answered(r *request, a *protocol.Answer, now time.Time) {
	if c := (*Client)(x); a.Op == opA && !c.closed && !c.known(r.key, a.Token) {
		c.giveBack(r.key, a.Token, r.conn, now)
	}
}

func (x *abandoned) dropped(*request, error, time.Time) {}

// giveBack releases a grant that nobody will use.
func (c *Client) giveBack(key string, token uint64, origin *conn, now time.Time) {
	c.past.add(key, token)
	c.due.add(&delivery{c: c, op: opR, key: key, token: token, origin: origin}, now)
}
