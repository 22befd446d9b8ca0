package machine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/protocol"
)

const (
	// maxCalls limits the calls that wait in one client, and with them its connections (SPEC.md 13.16).
	maxCalls = 100_000
	// answerGrace is added to a limit on waiting, for the way of the answer (SPEC.md 13.6).
	answerGrace = 200 * time.Millisecond
	// tryFor is how long after its start a try waits for a slow answer (SPEC.md 13.7).
	tryFor = 2 * time.Second
	// ignoredAfter is the least time that a skipping block gives a node that answers only pings (SPEC.md 13.7).
	ignoredAfter = 13 * time.Second
	// lateAnswerFor is how long after its limit such a block also waits on a silent connection (SPEC.md 13.7).
	lateAnswerFor = time.Second
)

// Options are those of an acquire. The caller has checked that the wire can carry them.
type Options struct {
	// Wait is the limit on waiting. 0 is none, and a negative one does not queue.
	Wait    time.Duration
	Lease   time.Duration
	MaxHold time.Duration // 0 for none
	Value   string
	Share   uint16 // as in [protocol.Request]
	Renews  bool
	// RenewsByDefault has the lock renewed until its user takes that over, or has forgotten the lock.
	RenewsByDefault bool
	// IsQuiet says that a long wait is normal, and is not logged.
	IsQuiet bool
	// IsInternal says that the key is the client's own: a claim, or the probe of once.
	IsInternal bool
	// AwaitsServer is for a call that skips its work if its key is busy. Its 200 ms don't end it while its answer is
	// on its way or, if it does not queue, while no server has served it (SPEC.md 13.7).
	AwaitsServer bool
	// SearchFor limits how long such a call looks for a server if it does not queue. 0 leaves that to RetryFor.
	SearchFor time.Duration
	// Redials says that it uses all of SearchFor, whatever RetryFor is, and also while no server can be reached.
	Redials bool
	// EndWork becomes [Grant.EndWork].
	EndWork func(cause error)

	isBrief bool // it does not queue, but is not the caller's try, so it has only its 200 ms
}

// endWait is for a further acquire of a call whose wait is over. That acquire does not queue. It may await its answer,
// but the caller's limit leaves no time to look for a server.
func (o *Options) endWait() {
	if o.Wait >= 0 {
		o.SearchFor = answerGrace
	}
	o.Wait = protocol.NoQueue
	o.isBrief = true
}

// acquires has the acquires that are under way.
type acquires struct {
	all                list[acquire]
	awaitingConnection list[acquire]
	awaitingRoom       list[acquire]
}

// acquire is one call for a key, from its start to its grant or its error. A query is an acquire too, because
// it looks for a server in the same way.
type acquire struct {
	m    *Machine
	call *Call
	key  string
	Options
	query *query // nil unless it asks who holds the key
	state acquireState

	began    Time
	deadline Time  // of the caller's limit; the start if it does not queue
	limitAt  Time  // when onLimit looks next
	timer    timer // for that, and for the next round of the search

	request *request // the latest, while it is pending
	// silent has earlier requests with the same nonce, which are pending on connections that fell silent.
	silent []*request
	identity
	history history
	search  search
	grant   *Grant // while it is being confirmed

	keyState   *keyState
	own        ownReleases
	several    *several // not nil while it is one of several tries
	isLongWait bool

	link     link[acquire] // in acquires.all
	waitLink link[acquire] // in one of the other two lists
	keyLink  link[acquire]
}

type acquireState uint8

const (
	acquireNew              acquireState = iota
	acquireSent                          // its A or W is pending
	acquireConfirming                    // it is granted, and a K is pending (acquire_confirm.go)
	acquireAwaitsConnection              // or the next round of its search (route.go)
	acquireAwaitsRoom                    // on a further connection (further.go)
	acquireBehind                        // an earlier call or release of its key (order.go)
	acquireFinished
)

// Acquire finishes with a [Grant], or fails.
func (m *Machine) Acquire(call *Call, key string, options *Options) {
	a := m.newAcquire(call, key, options, nil)
	if a != nil {
		a.route()
	}
}

// newAcquire starts the limit on waiting, and gives the call its place among those for its key. It returns nil if it
// has refused the call.
func (m *Machine) newAcquire(call *Call, key string, options *Options, q *query) *acquire {
	var refusal error
	switch {
	case m.isClosed():
		refusal = ErrClosed
	case m.acquires.all.len >= maxCalls:
		refusal = ErrTooManyCalls
	}
	if refusal != nil {
		m.finish(call, &Failure{Op: "acquire", Key: strings.Clone(key), Outcome: DidNotHappen, Reason: refusal})
		return nil
	}
	if call.acquire == nil {
		call.acquire = new(acquire)
	}
	a := call.acquire
	state := m.keys.use(key)
	*a = acquire{m: m, call: call, key: state.key, Options: *options, query: q, began: m.now, search: search{tried: a.search.tried}}
	a.Lease = a.Lease.Truncate(time.Millisecond)
	a.search.unservedSince = m.now
	a.search.clearRound(m)
	call.operation = a
	m.acquires.all.push(&a.link, a)
	a.keyState = state
	if q == nil {
		a.keyState.calls.push(&a.keyLink, a)
		m.longWaits.watch(a)
		a.own.find(a)
	} else {
		a.keyState.queries++
	}
	switch {
	case a.Wait == 0:
		a.deadline = Never
		a.limitAt = Never
	case a.Wait < 0:
		a.deadline = m.now
		a.limitAt = m.now + answerGrace
	default:
		a.deadline = m.now + a.Wait
		a.limitAt = a.deadline
	}
	a.schedule()
	return a
}

func (a *acquire) schedule() { a.m.timers.set(&a.timer, a, min(a.limitAt, a.search.nextRoundAt)) }

func (a *acquire) onTimer() {
	if a.limitAt <= a.m.now {
		a.onLimit()
	}
	if a.state != acquireFinished && a.search.nextRoundAt <= a.m.now {
		a.beginNextRound()
	}
	if a.state != acquireFinished {
		a.schedule()
	}
}

// onLimit runs at the caller's limit, and again when the answer has had its time on the way.
func (a *acquire) onLimit() {
	now := a.m.now
	mayBeAnswered := a.request != nil && !a.isHeldBack()
	if mayBeAnswered && now < a.deadline+answerGrace {
		a.limitAt = a.deadline + answerGrace
		return
	}
	if a.request == nil && a.awaitsRestart() {
		a.fail(ErrNoConnection) // as if it had not waited for the restart
		return
	}
	if a.isHeldUpByRestart() {
		a.fail(ErrNoConnection)
		return
	}
	if a.tryGoesOn() {
		a.limitAt = min(now+answerGrace, a.began+tryFor)
		return
	}
	a.judgeService()
	if a.AwaitsServer && a.search.endsUnserved && a.mayStillBeServed() {
		a.search.endsUnserved = false
		a.limitAt = now + answerGrace
		return
	}
	a.giveUp(ErrTimeout)
}

// tryGoesOn reports whether the call is a try that waits for a slow answer after its 200 ms (SPEC.md 13.7).
func (a *acquire) tryGoesOn() bool {
	now := a.m.now
	isTry := a.Wait < 0 && !a.isBrief && !a.AwaitsServer
	isSent := a.state == acquireSent || a.state == acquireConfirming
	if !isTry || !isSent || now >= a.began+tryFor {
		return false
	}
	isRetry := a.search.rounds > 0 || a.history.hasMoved
	isLateRetry := isRetry && a.request.sent >= a.began+answerGrace
	waitsForKey := a.state == acquireSent && a.isBehind(func(r *request) bool { return r.deadline > now })
	return a.request.conn.isUsable() && !isLateRetry && !waitsForKey
}

// judgeService decides whether anything tells that a server has the acquire in its queue. If nothing does, its
// error must not claim that others hold the key (SPEC.md 13.7).
func (a *acquire) judgeService() {
	s := &a.search
	switch a.state {
	case acquireAwaitsConnection:
		s.endsUnserved = true
	case acquireAwaitsRoom, acquireBehind:
		queuesKey := func(e *endpoint) bool { return e.isUsable() && a.keyState.acquiresOn(e.conn) != nil }
		isBehindQueued := a.request == nil && slices.ContainsFunc(a.m.pool.endpoints, queuesKey)
		s.endsUnserved = s.wasRefused || !isBehindQueued
		if s.reasons == nil && a.older() != nil {
			s.reasons = a.older().search.reasons
		}
	case acquireSent:
		// A server that had it in the queue would have answered T by now, unless it owes an older call its answer.
		if !a.isBehind((*request).hasCaller) {
			s.endsUnserved = true
			s.note(a.request.conn.endpoint, "no answer in time")
		}
	}
	// Older calls whose limits have passed too only show that the answers are slow. The key may have a share left.
	if a.AwaitsServer && (a.state == acquireConfirming || !a.keyState.hasWaiter(a.m.now)) {
		s.endsUnserved = true
	}
}

// isBehind reports whether a request of some kind stands before the pending one, for its key on its connection.
func (a *acquire) isBehind(isOfKind func(r *request) bool) bool {
	for k := a.request.queueLink.list.head; k.item != a.request; k = k.next {
		if isOfKind(k.item) {
			return true
		}
	}
	return false
}

// isHeldBack reports whether an acquire with a later limit stands before this one. Then no answer can come in time,
// and none would be a grant.
func (a *acquire) isHeldBack() bool {
	return a.state == acquireSent && a.Wait >= 0 && a.isBehind(func(r *request) bool { return r.deadline > a.deadline })
}

// hasCaller reports whether a call waits for an A or a W.
func (r *request) hasCaller() bool {
	_, waits := r.owner.(*acquire)
	return waits
}

// mayStillBeServed reports whether a call that awaits its server goes on after its limit (SPEC.md 13.7).
func (a *acquire) mayStillBeServed() bool {
	now := a.m.now
	retryFor := a.m.settings.RetryFor
	isSent := a.state == acquireSent || a.state == acquireConfirming
	switch {
	case a.Wait < 0 && a.SearchFor == 0:
		// It goes on, unless a server has ignored its request for as long as the search would take.
		return a.request == nil || now-a.request.sent < max(ignoredAfter, retryFor+MaxHeld)
	case a.Wait < 0 && now < a.began+a.SearchFor:
		return true
	case a.Wait > 0 && now < a.deadline+lateAnswerFor:
		return isSent || len(a.silent) > 0
	}
	return isSent && a.request.conn.isUsable() && now < a.began+retryFor
}

// awaitsLateAnswer reports whether the wait is over, and only a silent connection can still decide the call.
func (a *acquire) awaitsLateAnswer() bool {
	return a.AwaitsServer && a.Wait > 0 && a.m.now >= a.deadline && len(a.silent) > 0
}

// abandon ends the call for its caller. If the caller's deadline cuts a restart or a slow answer short, the error
// also matches that of the call's own limit, which programs that go on without the lock look for.
func (a *acquire) abandon(_ *Call, reason error) {
	_, isDeadline := errors.AsType[timeoutError](reason)
	switch {
	case isDeadline && a.request == nil && a.awaitsRestart():
		reason = fmt.Errorf("%w: %w", reason, ErrNoConnection)
	case isDeadline && a.tryGoesOn() && a.m.now >= a.began+answerGrace:
		a.search.endsUnserved = true
		a.search.note(a.request.conn.endpoint, "no answer in time")
		reason = fmt.Errorf("%w: %w", reason, ErrTimeout)
	}
	a.giveUp(reason)
}

// timeoutError is the kind of context.DeadlineExceeded.
type timeoutError interface {
	error
	Timeout() bool
}

// giveUp ends the acquire without an answer.
func (a *acquire) giveUp(reason error) {
	if a.state == acquireSent || a.state == acquireConfirming {
		a.history.mayHaveHappened = true
	}
	a.fail(reason)
}

// fail ends the acquire without a grant.
//
// Nobody would release a grant that comes later, so none may be left behind (SPEC.md 13.6). A nonce that a
// server may still grant is cancelled, and a late grant for a request without a nonce is given back.
func (a *acquire) fail(reason error) {
	failure := a.failure(reason)
	origin := a.leaveRequest()
	a.abandonSilent()
	if a.needsCancel && a.nonce.isSet() {
		a.own.cancel = a.cancelNonce(origin, a.several != nil || a.own.count > 0)
	}
	a.leave()
	if a.several == nil && a.mayHaveMetOwnLock(failure) {
		a.m.trySecond(a.call, a, failure)
		return
	}
	a.m.finish(a.call, failure)
}

func (a *acquire) failure(reason error) *Failure {
	s := &a.search
	f := &Failure{Op: "acquire", Key: a.key, Outcome: DidNotHappen, Reason: reason, Holding: a.history.holding}
	if a.history.mayHaveHappened {
		f.Outcome = MayHaveHappened
	}
	f.Unserved = errors.Is(reason, ErrTimeout) && (s.endsUnserved || a.state == acquireAwaitsConnection)
	switch {
	case f.Unserved || errors.Is(reason, ErrNoConnection) || reason == ErrNoActive:
		f.Addrs = a.m.pool.describe(s.reasons)
	case reason == ErrTimeout:
		f.Addrs = slices.Clone(s.reasons)
	}
	return f
}

// leaveRequest gives up what the acquire waits for. It returns the connection of an A that needs a cancel.
func (a *acquire) leaveRequest() *Conn {
	r := a.request
	a.request = nil
	a.waitLink.unlink()
	if r == nil {
		return nil
	}
	r.owner = nil
	switch {
	case a.state == acquireBehind: // r is its barrier
	case a.state == acquireConfirming:
		a.grant.giveBack()
		a.needsCancel = false
	case r.nonce.isSet():
		a.needsCancel = true
		return r.conn
	default:
		r.owner = abandoned{a.m}
	}
	return nil
}

// cancelNonce sends C until it is answered. With isFollowed, the next acquire of the key follows it.
func (a *acquire) cancelNonce(origin *Conn, isFollowed bool) *delivery {
	d := &delivery{m: a.m, op: protocol.OpCancel, key: a.key, nonce: a.nonce, origin: origin, isFollowed: isFollowed}
	d.start()
	return d
}

// succeed ends the acquire with the result that is in its call.
func (a *acquire) succeed() {
	a.abandonSilent()
	a.leave()
	a.m.finish(a.call, nil)
}

// leave removes the acquire from the machine, and lets the next call for its key go on.
func (a *acquire) leave() {
	m := a.m
	a.state = acquireFinished
	a.grant = nil
	m.timers.stop(&a.timer)
	a.link.unlink()
	if a.query != nil {
		a.keyState.queries--
	}
	m.keys.touch(a.keyState)
	m.order.leave(a)
}
