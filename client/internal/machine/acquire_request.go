package machine

import (
	"fmt"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// maxRestarts limits the fresh nonces of a call whose server never lets it get anywhere.
const maxRestarts = 10

// MaxHeld is longer than a node holds a request by default, while it does not know the active node
// (SPEC.md 12.3). So a request that was unanswered for longer stood in the queue.
const MaxHeld = 3 * time.Second

// history is what the earlier requests of an acquire have left.
type history struct {
	restarts int
	hasMoved bool // on from a request without an answer
	// mayHaveHappened: a request was written, and no answer has settled it (SPEC.md 13.14).
	mayHaveHappened bool
	// wholeWaitAt is when a quick barrier was answered. A first request that is sent then has the caller's
	// whole wait (SPEC.md 13.17).
	wholeWaitAt Time
	holding     *protocol.Holding // what a T has told of the holder
}

// send writes the acquire to n, with what is left of its wait.
func (a *acquire) send(n *Conn) {
	m := a.m
	wait := a.Wait
	if wait > 0 && m.now != a.history.wholeWaitAt {
		wait = a.deadline - m.now
	}
	if a.Wait > 0 && wait <= 0 {
		a.search.endsUnserved = true // no server has said that the key is held
		a.fail(ErrTimeout)
		return
	}
	if wait > 0 {
		wait = RoundUp(wait)
	}
	a.state = acquireSent
	a.search.noteSent(n)
	if a.query != nil {
		a.sendQuery(n)
		return
	}
	r := m.newRequest(protocol.OpAcquire, a.key, a)
	r.keyState = a.keyState
	r.deadline = a.deadline
	if a.several != nil {
		wait = protocol.NoQueue
		r.deadline = m.now
	}
	if n.speaks(profileResume) {
		a.chooseNonce(n)
		r.nonce = a.nonce
		r.movedFrom = a.movedFrom
	}
	n.out = protocol.AppendAcquire(n.out, []byte(a.key), wait, a.Lease, r.nonce.bytes(), a.Share)
	if a.Value != "" {
		n.out = appendValue(n.out, a.Value)
	}
	n.sent(r)
	m.order.joinChain(r)
	a.request = r
	m.order.letGoOn(a.younger())
}

// appendValue adds a value to the last line of out.
func appendValue(out []byte, value string) []byte {
	out = append(out[:len(out)-1], " ="...)
	out = protocol.AppendEscaped(out, value)
	return append(out, '\n')
}

// chooseNonce keeps the nonce if it can be repeated on n, and with it the place in the queue.
func (a *acquire) chooseNonce(n *Conn) {
	mustChange := a.clashesOn(n) || a.wouldOvertake()
	if mustChange {
		a.cancelNonce(n, false)
	}
	if mustChange || !a.nonce.isSet() {
		a.takeFreshNonce()
	}
}

func (a *acquire) answered(r *request, ans *answer) {
	r.conn.isAdmitted = true
	if r != a.request && !a.takeSilentAnswer(r, ans) {
		return
	}
	a.request = nil
	switch ans.Op {
	case protocol.OpAcquire:
		a.granted(r, ans)
	case protocol.OpWho:
		a.foundHolder(ans)
	case protocol.OpTimeout:
		a.timedOut(r, ans)
	case protocol.OpMoved:
		a.search.noteUnserved(r)
		a.redirected(r, ans)
	default:
		a.refused(r, ans)
	}
}

func (a *acquire) timedOut(r *request, ans *answer) {
	m := a.m
	// A node that holds requests answers T at their limit, and knows nothing of their nonces. Only a request
	// without a wait has no limit there, so only its T proves that the nonce is spent (SPEC.md 13.6).
	hadNoWait := a.Wait < 0 || a.several != nil
	if r.nonce.isSet() && hadNoWait {
		a.needsCancel = false
		a.history.hasMoved = false
		a.history.mayHaveHappened = false
	}
	if a.several != nil && m.now < a.deadline {
		a.state = acquireNew
		a.identity = identity{}
		a.search.clearRound(m)
		a.route() // to join the queue
		return
	}
	holding, isNamed := protocol.ParseHolding(ans.line)
	mayHaveBeenHeld := a.search.wasRefused && m.now-r.sent <= MaxHeld
	isFromActive := a.Wait < 0 || isNamed // SPEC.md 13.7
	if mayHaveBeenHeld && !isFromActive {
		a.search.note(r.conn.endpoint, "answered that the wait is over, but may not have served")
		a.search.endsUnserved = true
	}
	a.own.refusedOn = r.conn
	if isNamed {
		a.history.holding = new(holding)
	}
	a.fail(ErrTimeout)
}

func (a *acquire) redirected(r *request, ans *answer) {
	if a.nonce.isSet() {
		a.moveFrom(r) // a node that has handed over has handed over its queue too
	}
	to := string(ans.Addr)
	target, err := a.m.pool.follow(r.conn, to)
	if err != nil {
		a.search.note(r.conn.endpoint, fmt.Sprintf("redirect to %s refused: %v", Shown(to), err))
	} else {
		a.search.note(r.conn.endpoint, "redirects to "+Shown(to))
		a.search.target = target
	}
	a.route()
}

func (a *acquire) refused(r *request, ans *answer) {
	e := r.conn.endpoint
	code := ans.Code
	reason := "answered " + code.String()
	switch {
	case code == protocol.CodeSuperseded && a.needsCancel:
		// A server has read an older request of this call after this one (SPEC.md 13.10).
		a.search.note(e, reason)
		a.moveOn(r)
	case a.needsValue() && (code == protocol.CodeUnknownOp || code == protocol.CodeBadRequest):
		a.fail(errNoValues) // whatever its hello has listed (SPEC.md 13.20)
	case code == protocol.CodeNotHeld && a.query != nil:
		a.succeed() // the key is free
	case code == protocol.CodeNoActive, code == protocol.CodeStopping:
		if len(ans.Text) > 0 {
			reason += ": " + Shown(string(ans.Text)) // it may name a node that the cluster waits for
		}
		a.search.noteUnserved(r)
		a.search.wasRefused = true
		a.search.note(e, reason)
		a.route()
	case code == protocol.CodeLimit:
		a.search.note(e, reason)
		a.route()
	case code == protocol.CodeSpent:
		a.search.noteUnserved(r)
		a.restart(r.conn, a.m.refusalOf(ans))
	case code.NoEffect():
		a.fail(a.m.refusalOf(ans))
	default:
		a.needsCancel = true
		a.history.mayHaveHappened = true
		a.fail(a.m.refusalOf(ans))
	}
}

// restart asks again with a fresh nonce, on n if that has room. After too many restarts it fails with reason.
func (a *acquire) restart(n *Conn, reason error) {
	a.abandonSilent()
	a.identity = identity{}
	a.history.restarts++
	switch {
	case a.history.restarts > maxRestarts:
		a.fail(reason)
	case n.isLive() && n.pending.hasRoom():
		a.send(n)
	default:
		a.route()
	}
}

func (a *acquire) dropped(r *request, reason error) {
	a.search.noteLoss(r.conn.endpoint, reason)
	if r != a.request {
		a.forgetSilent(r)
		return
	}
	a.moveOn(r)
}

// moveOn goes on from a request that has no answer. It keeps the nonce, so a server that has granted the first
// request gives the same grant again, and no second one (SPEC.md 9.5).
func (a *acquire) moveOn(r *request) {
	m := a.m
	a.request = nil
	a.search.noteUnserved(r)
	// An address that refused while the request waited may be up by now. Quick losses in a row don't count,
	// or a server that drops every request would keep the call going for ever.
	if !a.history.hasMoved || m.now-r.sent > MaxHeld {
		a.search.attemptsBefore = m.pool.attempts
	}
	a.history.hasMoved = true
	if !r.conn.isOverLimit {
		a.history.mayHaveHappened = true
	}
	if r.nonce.isSet() {
		a.moveFrom(r)
		a.needsCancel = true
	}
	a.route()
}

// askElsewhere moves on from a connection that has fallen silent, while r stays pending (SPEC.md 13.10). An A
// without a nonce has to stay, because two of them would be two acquires.
func (a *acquire) askElsewhere(r *request) {
	canRepeat := r.nonce.isSet() || a.query != nil
	if r != a.request || a.state != acquireSent || !canRepeat {
		return
	}
	a.search.note(r.conn.endpoint, "silent")
	a.silent = append(a.silent, r)
	a.moveOn(r)
}

// returnToSilent goes back to a request whose connection speaks again, and reports whether there is one.
func (a *acquire) returnToSilent() bool {
	for _, r := range a.silent {
		if r.conn.isUsable() {
			a.forgetSilent(r)
			a.state = acquireSent
			a.request = r
			return true
		}
	}
	return false
}

// takeSilentAnswer reports whether the answer to an earlier request decides the call, and then gives up what
// the call is doing. A grant that the client knows doesn't decide: it may have been released since.
func (a *acquire) takeSilentAnswer(r *request, ans *answer) bool {
	a.forgetSilent(r)
	isNewGrant := ans.Op == protocol.OpAcquire && !a.m.grants.knows(a.keyState, ans.Token)
	decides := isNewGrant || ans.Op == protocol.OpTimeout
	if !decides || a.state == acquireConfirming {
		abandoned{a.m}.answered(r, ans)
		return false
	}
	if a.state == acquireSent {
		a.silent = append(a.silent, a.request)
	} else {
		a.leaveRequest()
	}
	a.state = acquireNew
	return true
}

func (a *acquire) forgetSilent(r *request) {
	a.silent = slices.DeleteFunc(a.silent, func(other *request) bool { return other == r })
}

func (a *acquire) abandonSilent() {
	for _, r := range a.silent {
		r.owner = abandoned{a.m}
	}
	a.silent = nil
}

// wasAskedElsewhere reports whether the nonce of an A went to another connection too, so that the client may
// know its grant already.
func (r *request) wasAskedElsewhere() bool {
	switch owner := r.owner.(type) {
	case *acquire:
		return r != owner.request
	case abandoned:
		return true
	}
	return false
}

// abandoned owns an A that no call waits for.
type abandoned struct{ m *Machine }

// answered gives a late grant back. It must not if that is the very grant that the call has got elsewhere,
// because the release would end the lock under its holder (SPEC.md 13.10).
func (x abandoned) answered(r *request, ans *answer) {
	if ans.Op != protocol.OpAcquire || r.conn.state == connClosing {
		return
	}
	isSomebodys := ans.Token == r.token || x.m.grants.knows(r.keyState, ans.Token)
	if !isSomebodys {
		x.m.giveBack(r.key, ans.Token, r.conn)
	}
}

func (abandoned) dropped(*request, error) {}
