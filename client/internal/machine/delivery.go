package machine

import (
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// The times of SPEC.md 13.12.
const (
	ResendEvery     = 200 * time.Millisecond
	DeliverFor      = 5 * time.Second
	resendOwedEvery = 3 * time.Second
)

// delivery is a release or a cancel on its way (SPEC.md 13.12). It is undelivered unless a connection that speaks has
// a copy pending, and is then written every 200 ms for 5 s.
//
// A copy may arrive at any later time. That is harmless, because it names a token or a nonce that no other grant has.
type delivery struct {
	m      *Machine
	key    string
	token  uint64 // of a release
	grant  *Grant // of the release of a lock, whose count tells whether not-held is good news
	origin *Conn  // where the grant came from or the acquire went; it may be dead or nil
	nonce  nonce  // of a cancel
	op     protocol.Op

	isFollowed   bool // the next acquire of the key follows it (order.go)
	isUnawaited  bool // it is or was in the state of its key (second_try.go)
	isOwed       bool // its 5 s are over, and it is among deliveries.owed
	isLate       bool // it began after the closing
	isCutOff     bool // the client has disconnected, and can only read the answer
	recordsClaim bool // it is at the first step of a resumed lock's release, so its copies are the F of the claim
	needsConn    bool // it has found none, and gets the first that becomes live
	isFast       bool // its caller waits only for the write (fast_release.go)
	hasGoneOn    bool // and has gone on
	isDone       bool
	weight       weight

	began    Time
	copies   int32 // written so far
	refused  int32 // of those, answered that they had no effect
	pending  int32 // of those, neither answered nor lost
	hurried  int32 // copies that were due sooner than usual
	lastConn *Conn
	failed   connSet   // the connections that have not served it in this round
	target   *endpoint // where a redirect leads
	dials    int

	failure     *Failure
	callers     list[Call]
	secondTries []*secondTry // that wait for its end
	timer       timer
	link        link[delivery] // in deliveries.all
	backlogLink link[delivery]
	keyLink     link[delivery]
}

// deliveries has all deliveries that have not ended.
type deliveries struct {
	m       *Machine
	all     list[delivery] // within their 5 s
	owed    []*delivery
	timer   timer        // for owed
	counts  [weights]int // of all; that of weightNone means nothing
	givenUp int          // counts the unawaited releases that were dropped from owed without an answer
}

// start writes the first copy.
func (d *delivery) start() {
	d.began = d.m.now
	d.m.deliveries.all.push(&d.link, d)
	d.weigh()
	d.resendAfter(ResendEvery)
	d.send()
}

func (d *delivery) resendAfter(pause time.Duration) {
	d.m.timers.set(&d.timer, d, min(d.m.now+pause, d.began+DeliverFor))
}

func (d *delivery) isUndelivered() bool { return d.pending == 0 || d.lastConn.silence.isSilent }

func (d *delivery) onTimer() {
	m := d.m
	switch {
	case m.now < d.began+DeliverFor:
		d.resendAfter(ResendEvery)
		if d.isUndelivered() {
			d.send()
		}
	case m.isClosed():
		d.end(ErrClosed, MayHaveHappened)
	default:
		d.end(ErrUndelivered, MayHaveHappened)
		m.deliveries.owe(d)
	}
}

// offerConnection gives a connection that has become live to those that found none. hadFailed says that dials had
// failed before it.
func (q *deliveries) offerConnection(hadFailed bool) {
	q.resendOwed(hadFailed)
	for _, d := range slices.Collect(q.all.all()) {
		awaitsTarget := d.target != nil && d.target.isTrying
		hasTime := q.m.now < d.began+DeliverFor
		if d.needsConn && !d.isDone && !awaitsTarget && hasTime && d.isUndelivered() {
			d.resendAfter(ResendEvery)
			d.send()
		}
	}
}

// send writes one copy, waits for a place on a full connection, or asks for a connection.
func (d *delivery) send() {
	m := d.m
	if d.grant != nil && d.grant.mayBeAnothers() {
		d.end(ErrLeaseLost, MayHaveHappened)
		return
	}
	n := d.chooseConn()
	d.needsConn = n == nil
	if n != nil && n.isFull() {
		d.joinBacklog()
		return
	}
	d.backlogLink.unlink()
	if n == nil {
		d.dial()
		return
	}
	d.target = nil
	if d.recordsClaim && !n.speaks(profileValue) {
		d.endFirstStep()
	}
	r := m.newRequest(d.op, d.key, d)
	r.token = d.token
	switch {
	case d.recordsClaim:
		r.op = protocol.OpFinish
		r.key = d.grant.claim.key
		r.token = d.grant.claim.token
		n.out = d.grant.appendClaimRecord(n.out)
	case d.op == protocol.OpRelease:
		n.out = protocol.AppendRelease(n.out, []byte(d.key), d.token)
	default:
		r.nonce = d.nonce
		n.out = protocol.AppendCancel(n.out, []byte(d.key), d.nonce.bytes())
	}
	if d.isFollowed {
		r.keyState = m.keys.use(r.key)
		r.keyState.releases.push(&r.keyLink, r)
	}
	d.copies++
	d.pending++
	d.lastConn = n
	n.sent(r)
}

func (d *delivery) chooseConn() *Conn {
	needs := profileCore
	if d.op == protocol.OpCancel {
		needs = profileResume
	}
	target := d.target
	if target != nil && target.isUsable() && target.conn.speaks(needs) {
		return target.conn
	}
	d.target = nil
	return d.m.pool.pickInTurn(d.origin, &d.failed, needs)
}

// dial asks for one more connection: first to where the grant came from, then to the other addresses in turn.
func (d *delivery) dial() {
	if d.dials == 0 && d.origin != nil && !d.origin.endpoint.isStopped {
		d.dials++
		if d.origin.endpoint.isResting() {
			d.origin.endpoint.demand()
			return
		}
	}
	d.m.pool.dialInTurn(&d.dials)
}

// endFirstStep has the next copies release the lock itself. The copies so far could not have done that.
func (d *delivery) endFirstStep() {
	d.recordsClaim = false
	d.copies = 0
	d.refused = 0
}

func (d *delivery) answered(r *request, ans *answer) {
	d.pending--
	hasSettled := ans.Op == protocol.OpRelease || ans.isError(protocol.CodeNotHeld)
	if r.op == protocol.OpRelease && hasSettled && d.grant != nil {
		d.grant.removeOutstanding()
	}
	isOfEarlierStep := r.op == protocol.OpFinish && !d.recordsClaim
	if !d.isDone && !isOfEarlierStep {
		d.takeAnswer(r, ans)
	}
	if d.isFollowed {
		d.m.order.removeRelease(r) // after the next copy, which a follower then follows
	}
}

func (d *delivery) takeAnswer(r *request, ans *answer) {
	if d.copies == 1 {
		d.letBlockGoOn() // the answer may be read before the write has returned
	}
	isRecord := r.op == protocol.OpFinish
	isNotHeld := ans.isError(protocol.CodeNotHeld)
	switch {
	case ans.Op == d.op:
		d.end(nil, Happened)
	case d.isCutOff && !isNotHeld:
		d.end(ErrClosed, MayHaveHappened)
	case isRecord && (ans.Op == protocol.OpFinish || ans.isError(protocol.CodeUnknownOp)):
		d.endFirstStep()
		d.target = r.conn.endpoint
		d.send()
	case isRecord && isNotHeld:
		d.end(ErrLeaseLost, DidNotHappen)
	case isNotHeld && d.op == protocol.OpRelease:
		d.notHeld()
	case ans.Op == protocol.OpMoved:
		d.refusedBy(r.conn)
		d.redirected(r.conn, string(ans.Addr))
	case ans.saysNotNow():
		d.refusedBy(r.conn)
		d.hurry()
	case d.wasRepeated():
		d.end(d.m.refusalOf(ans), MayHaveHappened)
	default:
		d.end(d.m.refusalOf(ans), outcomeOfCode(ans.Code))
	}
}

func (d *delivery) refusedBy(n *Conn) {
	d.refused++
	d.failed.add(n)
}

// wasRepeated reports whether another copy than the one just answered may have had an effect.
func (d *delivery) wasRepeated() bool { return d.copies-d.refused > 1 }

// notHeld means what it says to an only copy. To one of several it is the echo of an earlier copy, if the lease
// can't have ended the lock, which the count tells.
func (d *delivery) notHeld() {
	hasTimeLeft := d.grant != nil && d.m.now < d.grant.expires
	switch {
	case d.wasRepeated() && hasTimeLeft:
		d.end(nil, Happened)
	case d.wasRepeated():
		d.end(ErrNotHeld, MayHaveHappened)
	case d.grant != nil && !hasTimeLeft:
		d.end(ErrLeaseLost, DidNotHappen)
	default:
		d.end(ErrNotHeld, DidNotHappen)
	}
}

// redirected goes on to where a redirect leads. It follows the first one at once.
func (d *delivery) redirected(n *Conn, to string) {
	target, err := d.m.pool.follow(n, to)
	if err == nil {
		d.target = target
		d.needsConn = d.needsConn || target.conn == nil
	}
	d.hurry()
	if err == nil && d.hurried == 1 && !d.isOwed && target.isUsable() {
		d.send()
	}
}

// hurry makes the next copy due after a pause that grows to the usual one. An owed release asks each node once, and
// then rests.
func (d *delivery) hurry() {
	pause := backoff(int(d.hurried))
	d.hurried++
	switch {
	case !d.isOwed:
		d.resendAfter(min(pause, ResendEvery))
	case int(d.hurried) < len(d.m.pool.endpoints):
		d.send()
	}
}

// dropped leaves the next copy to the usual pace, unless there is another server to deliver it to.
func (d *delivery) dropped(r *request, _ error) {
	if d.isFollowed {
		d.m.order.removeRelease(r)
	}
	d.pending--
	isOtherServer := func(e *endpoint) bool { return e.isUsable() && !e.address.IsSame(r.conn.Address()) }
	switch {
	case d.isDone || d.pending > 0:
	case d.isCutOff:
		d.end(ErrClosed, MayHaveHappened)
	case slices.ContainsFunc(d.m.pool.endpoints, isOtherServer):
		d.hurry()
	}
}

// end stops the sending, and tells all that wait. reason is nil for a success.
func (d *delivery) end(reason error, outcome Outcome) {
	m := d.m
	d.isDone = true
	d.stopSending()
	d.removeUnawaited()
	needsAddrs := reason == ErrUndelivered && (d.grant != nil || d.callers.len > 0)
	if d.grant != nil {
		reason = d.grant.released(reason)
	}
	if d.isLate {
		reason = ErrClosed
		m.closing.lateWorkEnded()
	}
	if reason != nil {
		d.failure = &Failure{Op: "release", Key: d.key, Outcome: outcome, Reason: reason}
	}
	if needsAddrs {
		d.failure.Addrs = m.Addrs()
	}
	if reason != nil && d.grant != nil {
		d.failure.LostLease = d.grant.lostLease(reason)
		d.reportFailedRelease()
	}
	for _, s := range d.secondTries {
		m.soon(&s.timer, s)
	}
	for d.callers.len > 0 {
		call := d.callers.pop()
		call.IsLate = d.isLate
		m.finish(call, d.failure)
	}
	m.closing.review()
}

func (d *delivery) stopSending() {
	d.m.timers.stop(&d.timer)
	d.link.unlink()
	d.weigh()
	d.backlogLink.unlink()
	d.removeOwed()
}

// owe goes on with the release of a lock whose caller has heard that it is undelivered. Otherwise an outage of 5 s
// would leave the key held for the rest of its lease.
func (q *deliveries) owe(d *delivery) {
	if d.grant == nil {
		return
	}
	owed := &delivery{isOwed: true, recordsClaim: d.recordsClaim}
	owed.initRelease(d.grant)
	owed.origin = nil
	q.owed = append(q.owed, owed)
	owed.addOwed()
	q.m.timers.setBy(&q.timer, q, q.m.now+resendOwedEvery)
}

func (q *deliveries) onTimer() {
	q.resendOwed(true)
	if len(q.owed) > 0 {
		q.m.timers.set(&q.timer, q, q.m.now+resendOwedEvery)
	}
}

// isStillOwed reports whether an owed release can still free its key.
func (d *delivery) isStillOwed() bool {
	return !d.isDone && d.m.now < d.grant.expires && !d.grant.mayBeAnothers()
}

// resendOwed sends all owed releases, or only those that found no connection last time.
func (q *deliveries) resendOwed(all bool) {
	for _, d := range q.owed {
		if d.isStillOwed() {
			continue
		}
		d.stopSending()
		if !d.isDone && d.grant.release.isUnawaited {
			q.givenUp++
		}
	}
	q.owed = slices.DeleteFunc(q.owed, func(d *delivery) bool { return !d.isStillOwed() })
	for _, d := range q.owed {
		if (all || d.needsConn) && d.isUndelivered() {
			d.hurried = 0
			d.send()
		}
	}
}
