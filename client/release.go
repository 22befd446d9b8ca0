package client

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// delivery is a release or a cancel on its way to a server. It is undelivered
// while no live connection owes its answer. Every 200 ms, for 5 s from the
// call, an undelivered one is written to the connection that its grant came
// from, else to the next in the rotation, else to one that is dialled for it.
// A connection that is silent counts as one that is not live. After a refusal by
// a server that does not serve, and after the loss of the connection where there
// is another server, the next copy is due sooner, like an acquire.
// Every copy has its own place in its connection's order.
type delivery struct {
	c      *Client
	op     protocol.Op // opR or opC
	key    string
	token  uint64
	nonce  nonce
	origin *conn // where the grant came from or the acquire was sent; may be dead
	ofTry  bool  // C of a try that is probably granted: acquires follow it like a release
	lock   *Lock // R of a lock: its own clock tells if a "not held" is good news

	// recordsClaim: it is at the first step of a resumed lock's release, so its copies are the F of the claim.
	recordsClaim bool

	start   time.Time
	nextDue time.Time
	copies  int       // written so far
	refused int       // of those, how many were answered that they had no effect
	last    *conn     // where the last one went
	owing   int       // of those, how many a live connection has yet to answer
	failed  idSet     // connections that have not served it in this round
	target  *endpoint // where a redirect leads
	hurried int       // copies that were due sooner than usual

	wants bool // found no connection: the first that becomes live gets it
	dials int  // asked for, to take turns among the addresses

	owed      bool // its 5 s are over, and it is in deliveries.owed
	unawaited bool // it is or was in Client.unawaited

	done   bool
	err    error
	notify chan struct{} // closed at the end, if anybody waits
	block  blockWait

	callers atomic.Int32 // the calls of Release that wait for it

	prev, next *delivery
	listed     bool
}

// deliveries is every unfinished delivery, the next due first. Nearly all come
// due at the same interval, and are simply put at the end. Guarded by Client.mu.
type deliveries struct {
	c          *Client
	head, tail *delivery
	timer      *time.Timer
	armed      bool
	at         time.Time // if armed; never later than the first is due

	owed      []*delivery // releases whose 5 s are over, while the lease lasts
	owedTimer *time.Timer
}

func (q *deliveries) init(c *Client) { q.c = c }

func (q *deliveries) push(d *delivery, now time.Time, after time.Duration) {
	d.nextDue = now.Add(after)
	if end := d.start.Add(resendFor); end.Before(d.nextDue) {
		d.nextDue = end
	}
	prev := q.tail
	for prev != nil && prev.nextDue.After(d.nextDue) {
		prev = prev.prev // rare: next to an end, and at a failover
	}
	d.prev, d.listed = prev, true
	if prev == nil {
		d.next, q.head = q.head, d
	} else {
		d.next, prev.next = prev.next, d
	}
	if d.next == nil {
		q.tail = d
	} else {
		d.next.prev = d
	}
	if !q.armed || q.at.After(d.nextDue) {
		q.arm(d.nextDue, now)
	}
}

func (q *deliveries) arm(at, now time.Time) {
	q.armed, q.at = true, at
	d := at.Sub(now)
	if q.timer == nil {
		q.timer = time.AfterFunc(d, q.tick)
		return
	}
	q.timer.Reset(d)
}

func (q *deliveries) remove(d *delivery) {
	if !d.listed {
		return
	}
	d.listed = false
	if d.prev == nil {
		q.head = d.next
	} else {
		d.prev.next = d.next
	}
	if d.next == nil {
		q.tail = d.prev
	} else {
		d.next.prev = d.prev
	}
	d.prev, d.next = nil, nil
}

// add starts a delivery: its first copy is written at once.
func (q *deliveries) add(d *delivery, now time.Time) {
	d.start = now
	q.push(d, now, resendEvery)
	d.write(now)
}

func (q *deliveries) tick() {
	q.c.mu.Lock()
	defer q.c.mu.Unlock()
	q.armed = false
	now := time.Now()
	for d := q.head; d != nil && !d.nextDue.After(now); d = q.head {
		q.remove(d)
		if now.Sub(d.start) >= resendFor {
			q.timeOut(d)
			continue
		}
		q.push(d, now, resendEvery)
		if d.undelivered() {
			d.write(now)
		}
	}
	if q.head != nil {
		q.arm(q.head.nextDue, now)
	}
}

// timeOut ends a delivery whose 5 s are over. A closed client owes no release.
func (q *deliveries) timeOut(d *delivery) {
	if q.c.closed {
		d.end(ErrClosed, MayHaveHappened)
		return
	}
	d.end(ErrUndelivered, MayHaveHappened)
	q.owe(d)
}

// connected offers a connection that just became live to deliveries that
// found none. back says that dials had failed before it.
func (q *deliveries) connected(back bool, now time.Time) {
	q.resendOwed(back, now)
	for d, last := q.head, q.tail; d != nil; {
		next := d.next
		if d.wants && (d.target == nil || !d.target.trying) && d.undelivered() && now.Sub(d.start) < resendFor {
			// The pace of the copies goes on from here.
			q.remove(d)
			q.push(d, now, resendEvery)
			d.write(now)
		}
		if d == last {
			return
		}
		d = next
	}
}

// owe goes on with the release of a lock whose caller has been told that it is undelivered
// (SPEC.md 13.12).
func (q *deliveries) owe(d *delivery) {
	if d.lock == nil {
		return
	}
	q.owed = append(q.owed, &delivery{c: q.c, op: opR, key: d.key, token: d.token, lock: d.lock, recordsClaim: d.recordsClaim, owed: true})
	if q.owedTimer != nil {
		return
	}
	q.owedTimer = time.AfterFunc(beatEvery, func() {
		q.c.mu.Lock()
		defer q.c.mu.Unlock()
		if q.resendOwed(true, time.Now()); len(q.owed) == 0 {
			q.owedTimer = nil
			return
		}
		q.owedTimer.Reset(beatEvery)
	})
}

// resendOwed sends all owed releases, or those that found no connection last time.
func (q *deliveries) resendOwed(all bool, now time.Time) {
	q.owed = slices.DeleteFunc(q.owed, func(d *delivery) bool {
		return d.done || !now.Before(d.lock.expires) || d.lock.mayBeAnothers(now)
	})
	for _, d := range q.owed {
		if (all || d.wants) && d.undelivered() {
			d.hurried = 0
			d.write(now)
		}
	}
}

// releases returns the unanswered releases of locks.
func (q *deliveries) releases() []*delivery {
	all := slices.Clone(q.owed)
	for d := q.head; d != nil; d = d.next {
		all = append(all, d)
	}
	return slices.DeleteFunc(all, func(d *delivery) bool { return d.done || d.lock == nil })
}

func (q *deliveries) closeAll() {
	if q.owed = nil; q.owedTimer != nil {
		q.owedTimer.Stop()
	}
	for d := q.head; d != nil; d = q.head {
		if d.owing > 0 && d.block.state.Load() == blockReleasedFast {
			q.remove(d) // its answer is read while the connection closes
			continue
		}
		outcome := MayHaveHappened
		if d.copies == 0 {
			outcome = DidNotHappen
		}
		d.end(ErrClosed, outcome)
	}
	if q.timer != nil {
		q.timer.Stop()
	}
}

func (d *delivery) undelivered() bool { return d.owing == 0 || d.last.silence.silent }

func (d *delivery) isRelease() bool { return d.op == opR }

func (d *delivery) hasCaller() bool {
	return d.callers.Load() > 0 || d.block.state.Load() == blockWaits
}

func (d *delivery) frees() bool { return d.op == opR || d.ofTry }

func (d *delivery) can() func(*conn) bool {
	if d.op == opC {
		return resumePeer
	}
	return anyPeer
}

// write sends one copy, or asks for a connection.
func (d *delivery) write(now time.Time) {
	c := d.c
	if d.lock != nil && d.lock.mayBeAnothers(now) {
		d.end(ErrLeaseLost, MayHaveHappened)
		return
	}
	d.wants = false
	var n *conn
	if s := d.target; s != nil && s.conn.usable() && d.can()(s.conn) {
		n = s.conn
	} else {
		n = c.pickInTurn(d.origin, &d.failed, d.can(), now)
	}
	d.target = nil
	if n == nil {
		d.wants = true
		d.dial(now)
		return
	}
	r := c.free.request()
	r.op, r.key, r.token, r.nonce, r.owner = d.op, d.key, d.token, d.nonce, d
	if d.recordsClaim && !n.value {
		d.endFirstStep()
	}
	switch {
	case d.recordsClaim:
		claim := d.lock.claim
		r.op = opF
		r.key, r.token = claim.proof.key, claim.proof.token
		n.out = claim.appendRecord(n.out)
	case d.op == opR:
		n.out = protocol.AppendRelease(n.out, []byte(d.key), d.token)
	default:
		n.out = protocol.AppendCancel(n.out, []byte(d.key), d.nonce.bytes())
	}
	if d.frees() {
		c.releaseSent(r)
	}
	d.copies++
	d.owing++
	d.last = n
	n.sent(r, now)
}

// endFirstStep has the next copies release the lock itself. The copies so far could not have done that.
func (d *delivery) endFirstStep() {
	d.recordsClaim = false
	d.copies, d.refused = 0, 0
}

// dial asks for one more connection: to where the grant came from, then to the
// others in turn.
func (d *delivery) dial(now time.Time) {
	if d.dials == 0 && d.origin != nil && !d.origin.endpoint.removed {
		d.dials++
		if s := d.origin.endpoint; s.conn == nil && !s.trying {
			s.demand(now)
			return
		}
	}
	endpoints := d.c.endpoints
	for range endpoints {
		s := endpoints[(d.c.cursor+d.dials)%len(endpoints)]
		d.dials++
		if s.conn == nil && !s.trying {
			s.demand(now)
			return
		}
	}
}

func (d *delivery) answered(r *request, a *protocol.Answer, now time.Time) {
	if d.frees() {
		defer d.c.releaseEnded(r, now) // after the next copy, which a follower then follows
	}
	d.owing--
	if r.op == opR && (a.Op == opR || a.Op == protocol.OpError && a.Code == protocol.CodeNotHeld) {
		d.c.lifelines.removeOutstanding(d.lock)
	}
	ofEarlierStep := r.op == opF && !d.recordsClaim
	if d.done || ofEarlierStep {
		return // an older copy's answer: the first one counts
	}
	if d.block.fast && d.copies == 1 {
		d.block.completeFastRelease() // the answer may be read before the write returns
	}
	switch {
	case a.Op == d.op:
		d.end(nil, Happened)
	case d.c.disconnected && (a.Op != protocol.OpError || a.Code != protocol.CodeNotHeld):
		d.end(ErrClosed, MayHaveHappened)
	case a.Op == opF, r.op == opF && a.Code == protocol.CodeUnknownOp:
		d.endFirstStep()
		d.target = r.conn.endpoint
		d.write(now)
	case r.op == opF && a.Code == protocol.CodeNotHeld:
		d.end(ErrLeaseLost, DidNotHappen)
	case a.Op == protocol.OpMoved:
		d.refused++
		d.moved(r.conn, a.Addr, now)
	case a.Op != protocol.OpError:
		panic("client: answer " + a.Op.String() + " to a release or cancel")
	case a.Code == protocol.CodeNotHeld && d.op == opR:
		d.notHeld(now)
	case a.Code == protocol.CodeNoActive, a.Code == protocol.CodeStopping, a.Code == protocol.CodeLimit, a.Code == protocol.CodeQueueFull:
		d.refused++
		d.failed.add(r.conn.id)
		d.soon(now)
	default:
		outcome := outcomeOfCode(a.Code)
		if d.repeated() {
			outcome = MayHaveHappened
		}
		d.end(serverError(a), outcome)
	}
}

// repeated reports whether another copy than the one just answered may have had an effect.
func (d *delivery) repeated() bool { return d.copies-d.refused > 1 }

// notHeld: to an only copy it means what it says. To one of several it is the
// echo of an earlier copy, if the lease has not ended by the client's own
// clock.
func (d *delivery) notHeld(now time.Time) {
	switch {
	case d.repeated() && d.lock != nil && now.Before(d.lock.expires):
		d.end(nil, Happened)
	case d.repeated():
		d.end(ErrNotHeld, MayHaveHappened)
	case d.lock != nil && !now.Before(d.lock.expires):
		d.end(ErrLeaseLost, DidNotHappen)
	default:
		d.end(ErrNotHeld, DidNotHappen)
	}
}

// moved goes on to where a redirect leads: at once if it is the first one.
func (d *delivery) moved(n *conn, addr []byte, now time.Time) {
	d.failed.add(n.id)
	s, err := d.c.follow(n, addr, now)
	if err == nil {
		d.target = s
		if s.conn == nil {
			s.demand(now)
			d.wants = true
		}
	}
	d.soon(now)
	if err == nil && d.hurried == 1 && !d.owed && s.conn.usable() {
		d.write(now)
	}
}

// soon makes the next copy due after a pause that grows to the usual one. An owed release
// asks each node once, and then rests.
func (d *delivery) soon(now time.Time) {
	if d.owed {
		if d.hurried++; d.hurried < len(d.c.endpoints) && !d.c.disconnected {
			d.write(now)
		}
		return
	}
	d.c.due.remove(d)
	d.c.due.push(d, now, min(retryPause(d.hurried), resendEvery))
	d.hurried++
}

// dropped: the next copy keeps the usual pace, unless there is another server to
// deliver it to.
func (d *delivery) dropped(r *request, _ error, now time.Time) {
	if d.frees() {
		d.c.releaseEnded(r, now)
	}
	if d.owing--; d.done || d.owing > 0 {
		return
	}
	if d.c.disconnected {
		d.end(ErrClosed, MayHaveHappened)
		return
	}
	for _, s := range d.c.endpoints {
		if s.conn.usable() && !s.addr.same(r.conn.endpoint.addr) {
			d.soon(now)
			return
		}
	}
}

func (d *delivery) end(err error, outcome Outcome) {
	d.done = true
	d.c.due.remove(d)
	if d.unawaited {
		d.c.unawaited.remove(d)
	}
	if d.lock != nil && d.lock.resumed() && (err == nil || errors.Is(err, ErrNotHeld)) {
		d.lock.claim.release(time.Now()) // no sooner, or the next caller could still renew the lock
	}
	revoked := d.lock != nil && d.lock.revoked
	// The count ends before the lease, so the release of a lost lock may succeed.
	releasedLost := err == nil && d.lock != nil && d.lock.state == lockLost
	if releasedLost || (revoked && errors.Is(err, ErrNotHeld)) {
		err = d.lock.cause // the work has outlasted the lock, whatever the server says (SPEC.md 13.28)
	}
	if err != nil {
		d.err = &Error{Op: "release", Key: d.key, Outcome: outcome, Err: err}
		if errors.Is(err, ErrUndelivered) && (d.notify != nil || d.lock != nil) {
			d.err.(*Error).Addrs = d.c.addrErrors(nil)
		}
	}
	blocks := d.block.state.CompareAndSwap(blockWaits, blockAnswered)
	if err != nil && d.block.state.Load() == blockReleasedFast && d.lock.claim == nil {
		d.c.cfg.log.Warn("stile: a fast release has failed", "key", d.key, "reason", d.err)
		d.lock.traceLoss(d.err)
	} else if d.lock != nil && !d.owed && errors.Is(err, ErrNotHeld) {
		d.lock.traceLoss(d.err)
	}
	if d.notify == nil && !blocks {
		return
	}
	if late := d.c.late; late != nil {
		late.deliveries = append(late.deliveries, d)
		return
	}
	d.tell()
}

// tell wakes those that wait for the end.
func (d *delivery) tell() {
	if d.notify != nil {
		close(d.notify)
	}
	if d.block.state.Load() == blockAnswered {
		d.block.done.Done()
	}
}
