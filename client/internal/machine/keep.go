package machine

import (
	"fmt"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// awaitTargetFor limits a keep's wait for the dial that its redirect has caused. That address may drop all packets, and
// the other connections must get their turn while the redirect still makes one astray (SPEC.md 13.4).
const awaitTargetFor = time.Second

// keeping has the keeps of one grant. They take turns, so that their answers have an order (SPEC.md 13.11).
type keeping struct {
	queue list[keep] // the first has its turn
	// latest was sent last. Only its answer may set the count, because the lease in the answer to an earlier
	// keep may have been replaced.
	latest *keep
	// forbidden is the refusal of a keep, until a later one succeeds.
	forbidden *refusal
}

type keepKind uint8

const (
	keepAsked   keepKind = iota // by the user, with a lease
	keepRenewal                 // by the client, with the lease that the user asked for last
	keepCheck                   // it only asks whether the lock is held (renewal.go)
	keepRecord                  // an F (record.go)
)

// keep is sent until it is answered or the count ends, one copy at a time and at most one in 200 ms.
type keep struct {
	m     *Machine
	call  *Call // nil when it has ended
	grant *Grant
	kind  keepKind
	lease time.Duration
	// setsAsked: its lease applies to later renewals, too.
	setsAsked bool
	record    *record // of a keepRecord

	request *request // the latest copy, while it is pending
	sentAt  Time
	wasLost bool // a copy has ended with its connection
	// hasStray: a server may still read a copy that nobody waits for.
	hasStray bool
	// isWhoRefused: a server has answered its W as one without the profile value, so it sends K (SPEC.md 13.18).
	isWhoRefused bool

	failed connSet   // the connections that have not served it in this round
	target *endpoint // where a redirect leads
	dials  int

	timer       timer
	hasTurn     bool
	queueLink   link[keep] // in keeping.queue
	link        link[keep] // in Machine.keeps
	backlogLink link[keep]
}

// Keep makes the lease end after lease from now. 0 asks for as much as was granted last.
func (m *Machine) Keep(call *Call, g *Grant, lease time.Duration) {
	m.EndDefaultRenewal(g)
	if g.isResumed() {
		g.keepWithClaim(call, lease)
		return
	}
	g.keepFor(call, lease)
}

func (g *Grant) keepFor(call *Call, lease time.Duration) {
	k := g.newKeep(call, keepAsked)
	k.lease = lease.Truncate(time.Millisecond)
	k.setsAsked = lease > 0
}

// UnsentKeep returns the error of a keep whose caller has given up before it began. g may be nil.
func (m *Machine) UnsentKeep(key string, g *Grant, reason error) error {
	if g != nil {
		reason = g.withRefusal(reason)
	}
	return m.errorOf(&Failure{Op: "keep", Key: key, Outcome: DidNotHappen, Reason: reason, Addrs: m.Addrs()})
}

// withRefusal adds to err that the account may not renew the lease, if a server has said so.
func (g *Grant) withRefusal(err error) error {
	if g.keeping == nil || g.keeping.forbidden == nil {
		return err
	}
	return fmt.Errorf("%w; the last renewal was refused: %w", err, g.keeping.forbidden)
}

// currentKeep returns the keep whose turn it is, or nil.
func (g *Grant) currentKeep() *keep {
	if g.keeping == nil {
		return nil
	}
	return g.keeping.queue.head.get()
}

// newKeep returns a keep that begins at the end of this step, or when the earlier ones have ended.
func (g *Grant) newKeep(call *Call, kind keepKind) *keep {
	k := &keep{m: g.m, call: call, grant: g, kind: kind}
	call.operation = k
	if g.keeping == nil {
		g.keeping = new(keeping)
	}
	g.keeping.queue.push(&k.queueLink, k)
	k.wake()
	return k
}

// wake has the keep look again at what it can do.
func (k *keep) wake() {
	if k == k.grant.currentKeep() {
		k.m.soon(&k.timer, k)
	}
}

func (k *keep) takeTurn() {
	g := k.grant
	k.hasTurn = true
	k.m.keeps.push(&k.link, k)
	if k.kind == keepRenewal {
		k.lease = g.asked
	}
	if k.lease == 0 {
		k.lease = g.lease
	}
	if k.setsAsked {
		g.wholeLease = min(g.wholeLease, k.lease)
	}
}

func (k *keep) onTimer() {
	m := k.m
	g := k.grant
	if !k.hasTurn {
		k.takeTurn()
	}
	if m.now >= k.closesAt() {
		k.giveUp(ErrClosed)
		return
	}
	g.check()
	switch g.state {
	case grantHeld:
		k.sendIfDue()
	case grantLost:
		k.giveUp(g.cause)
	default:
		k.giveUp(fmt.Errorf("%w: %w", ErrNotHeld, g.cause))
	}
}

// sendIfDue sends a copy unless a connection that speaks has one, and sets the timer.
func (k *keep) sendIfDue() {
	m := k.m
	next := Never
	switch {
	case k.request != nil && !k.request.conn.silence.isSilent:
	case m.now < k.sentAt+ResendEvery:
		next = k.sentAt + ResendEvery
	case !k.send():
		next = m.now + ResendEvery
	}
	if k.call != nil {
		m.timers.set(&k.timer, k, min(next, k.grant.expires, k.closesAt()))
	}
}

// send reports whether it has found a connection. If that is full, the copy waits in the backlog.
func (k *keep) send() bool {
	m := k.m
	g := k.grant
	n := k.chooseConn()
	if n != nil && n.isFull() {
		k.joinBacklog()
		return true
	}
	k.backlogLink.unlink()
	if n == nil {
		return false
	}
	k.target = nil
	k.allowForStray()
	r := m.newRequest(protocol.OpKeep, g.key, k)
	r.token = g.token
	switch {
	case k.kind == keepRecord:
		r.op = protocol.OpFinish
		n.out = k.record.appendRequest(n.out, g)
	case k.kind == keepCheck && n.speaks(profileValue) && !k.isWhoRefused:
		r.op = protocol.OpWho
		r.keyState = g.keyState // its answer has its turn among those to queries
		n.out = protocol.AppendWho(n.out, []byte(g.key), 0, protocol.NoQueue)
	case k.kind == keepCheck:
		k.lease = RoundUp(g.expires - m.now)
		fallthrough
	default:
		n.out = protocol.AppendKeep(n.out, []byte(g.key), g.token, k.lease)
	}
	n.sent(r)
	k.request = r
	k.sentAt = m.now
	g.keeping.latest = k
	if r.op == protocol.OpKeep && !g.isUnconfirmed {
		// A keep can shorten the lease, and the server may read it at any time from now on.
		g.lowerCount(m.now + counted(k.lease))
	}
	return true
}

// chooseConn returns a connection, or asks for one and returns nil.
func (k *keep) chooseConn() *Conn {
	p := &k.m.pool
	needs := profileKeep
	if k.kind == keepRecord {
		needs = profileValue
	}
	target := k.target
	isDialled := target != nil && !target.isStopped && target.isTrying
	if isDialled && k.m.now < k.sentAt+awaitTargetFor {
		return nil
	}
	if target != nil && target.isUsable() && target.conn.speaks(needs) {
		return target.conn
	}
	k.target = nil
	n := p.pickInTurn(k.grant.origin, &k.failed, needs)
	switch {
	case n != nil:
	case k.kind != keepRecord && p.pick(nil, nil, profileCore) != nil:
		k.giveUp(errNoKeep)
	default:
		p.dialInTurn(&k.dials)
	}
	return n
}

// allowForStray is called when nobody waits for the pending copy any more, if there is one. A server may read
// that copy after a later keep, so its lease caps all later counts.
func (k *keep) allowForStray() {
	if k.request != nil && k.request.op == protocol.OpKeep {
		k.hasStray = true
		k.grant.keepCap = capped(k.lease, k.grant.keepCap)
	}
}

// answered is also called after the keep has ended, and for an earlier copy.
func (k *keep) answered(r *request, ans *answer) {
	m := k.m
	g := k.grant
	if r == k.request {
		k.request = nil
	} else if ans.Op != r.op {
		return // the later copy decides
	}
	switch {
	case ans.Op == protocol.OpFinish:
		k.end(k.record.checkLease(m.now, ans.Lease), Happened)
	case ans.isError(protocol.CodeNotHeld), ans.Op == protocol.OpWho && !showsGrant(ans, g.token):
		g.revoke(ErrLeaseLost)
		k.end(ErrLeaseLost, DidNotHappen)
	case ans.Op == r.op:
		k.confirmed(r, ans)
	case ans.Op == protocol.OpMoved:
		k.failed.add(r.conn)
		target, err := m.pool.follow(r.conn, string(ans.Addr))
		if err == nil {
			k.target = target
		}
		k.wake()
	case ans.saysNotNow():
		k.failed.add(r.conn)
		k.wake()
	case ans.Code == protocol.CodeUnknownOp && r.op == protocol.OpWho:
		k.isWhoRefused = true
		k.wake()
	case ans.Code == protocol.CodeUnknownOp:
		k.giveUp(errNoKeep)
	default:
		refusal := m.refusalOf(ans)
		if ans.Code == protocol.CodeForbidden {
			g.keeping.forbidden = refusal
		}
		k.end(refusal, outcomeOfCode(ans.Code))
	}
}

// confirmed takes a good answer. A lock that is lost stays lost, because its user has been told so.
func (k *keep) confirmed(r *request, ans *answer) {
	g := k.grant
	if k != g.keeping.latest {
		return
	}
	g.keeping.forbidden = nil
	g.confirmedAt = k.m.now
	g.check()
	switch {
	case g.state != grantHeld:
		k.end(g.cause, Happened)
	case k.kind == keepCheck:
		k.checked(r, ans)
	default:
		k.extended(r, ans)
	}
}

// extended is the only place where the count of a lock that was handed out can rise.
func (k *keep) extended(r *request, ans *answer) {
	g := k.grant
	g.isUnconfirmed = false
	g.origin = r.conn
	if k.setsAsked {
		g.asked = k.lease
	}
	if k.setsAsked && !g.isClaim() {
		k.m.warnIfShortened(k.call, g.key, k.lease, ans.Lease, r.sent)
	}
	if k.hasStray && k.lease == 0 {
		g.keepCap = capped(ans.Lease, g.keepCap) // only the answer tells what such a copy asks for
	}
	g.setLease(ans.Lease, r.sent)
	g.renewal.isUrgent = false
	g.check()
	g.schedule()
	k.end(g.cause, Happened)
}

func (k *keep) dropped(r *request, _ error) {
	if r != k.request {
		return
	}
	k.allowForStray()
	k.request = nil
	k.wasLost = true
	k.wake()
}

func (k *keep) abandon(_ *Call, reason error) {
	failure := k.failure(k.grant.withRefusal(reason), k.unansweredOutcome())
	failure.Addrs = k.m.Addrs()
	k.finish(failure)
}

// giveUp ends the keep without an answer.
func (k *keep) giveUp(reason error) { k.end(reason, k.unansweredOutcome()) }

func (k *keep) unansweredOutcome() Outcome {
	if k.request != nil || k.wasLost {
		return MayHaveHappened
	}
	return DidNotHappen
}

// end does nothing if the keep has ended. reason is nil for a success.
func (k *keep) end(reason error, outcome Outcome) {
	switch {
	case k.call == nil:
	case reason == nil:
		k.finish(nil)
	default:
		k.finish(k.failure(reason, outcome))
	}
}

func (k *keep) failure(reason error, outcome Outcome) *Failure {
	return &Failure{Op: "keep", Key: k.grant.key, Outcome: outcome, Reason: reason, LostLease: k.grant.lostLease(reason)}
}

// finish passes the turn on.
func (k *keep) finish(failure *Failure) {
	m := k.m
	g := k.grant
	call := k.call
	k.call = nil
	k.allowForStray()
	m.timers.stop(&k.timer)
	k.link.unlink()
	k.queueLink.unlink()
	k.backlogLink.unlink()
	next := g.currentKeep()
	if next != nil {
		next.wake()
	}
	g.restFromRenewal(0)
	if k.kind == keepRecord {
		m.closing.lateWorkEnded()
	}
	m.finish(call, failure)
}
