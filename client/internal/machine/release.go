package machine

import (
	"errors"
	"slices"

	"github.com/stile-lock/stile/protocol"
)

// Release finishes when the release of a lock has ended. A second release sends nothing, and has the result of
// the first. With mayBeFast, the call may finish when the release is written (fast_release.go), and must not be
// abandoned.
func (m *Machine) Release(call *Call, g *Grant, mayBeFast bool) {
	isFast := mayBeFast && g.isSure()
	m.awaitRelease(call, g.startRelease(), isFast)
}

// ReleaseToken is Release for a grant of which only the key and the token may be known.
func (m *Machine) ReleaseToken(call *Call, key string, token uint64) {
	g := m.keys.of[key].find(token)
	if g != nil {
		m.Release(call, g, false)
		return
	}
	d := &delivery{m: m, op: protocol.OpRelease, key: key, token: token, isFollowed: true}
	if m.isClosed() {
		d.makeLate()
	}
	d.start()
	m.awaitRelease(call, d, false)
}

// releases is the operation of [Machine.ReleaseAll].
type releases struct {
	m     *Machine
	call  *Call
	each  []Call
	ended int
}

// ReleaseAll is Release for several locks, whose errors it joins. It is fast only if all of them can be.
func (m *Machine) ReleaseAll(call *Call, all []*Grant, mayBeFast bool) {
	if len(all) == 0 {
		m.finish(call, nil)
		return
	}
	for _, g := range all {
		mayBeFast = mayBeFast && g.isSure()
	}
	r := &releases{m: m, call: call, each: make([]Call, len(all))}
	call.operation = r
	oneEnded := r.oneEnded
	for i, g := range all {
		r.each[i].then = oneEnded
		r.each[i].Waiter = call.Waiter
		m.Release(&r.each[i], g, mayBeFast)
	}
}

func (r *releases) oneEnded() {
	r.ended++
	if r.ended < len(r.each) {
		return
	}
	var errs []error
	for i := range r.each {
		one := &r.each[i]
		r.call.IsLate = r.call.IsLate || one.IsLate
		if one.failure != nil {
			errs = append(errs, r.m.errorOf(one.failure))
		}
	}
	// A program that forgives an undelivered release must not go on if another of its locks was lost.
	if slices.ContainsFunc(errs, isLoss) {
		errs = slices.DeleteFunc(errs, isUndelivered)
	}
	r.call.Err = errors.Join(errs...)
	r.m.finish(r.call, nil)
}

func isLoss(err error) bool        { return errors.Is(err, ErrNotHeld) }
func isUndelivered(err error) bool { return errors.Is(err, ErrUndelivered) }

func (r *releases) abandon(_ *Call, reason error) {
	for i := range r.each {
		r.m.Abandon(&r.each[i], reason)
	}
}

// Discard releases a lock that no user has seen, without a wait.
func (m *Machine) Discard(g *Grant) { g.giveBack() }

// GiveBack is Discard for the grants of a call. A closed client releases them as it does after a block, because it
// may have to connect again, and the program may exit when the call has returned.
func (m *Machine) GiveBack(call *Call, all []*Grant) {
	if m.isClosed() {
		m.ReleaseAll(call, all, false)
		return
	}
	for _, g := range all {
		g.giveBack()
	}
	m.finish(call, nil)
}

func (g *Grant) giveBack() {
	g.end(ErrReleased)
	g.m.giveBack(g.key, g.token, g.origin)
}

// giveBack releases a grant that nobody will use.
func (m *Machine) giveBack(key string, token uint64, origin *Conn) {
	if m.IsDisconnected() {
		return
	}
	m.grants.rememberReleased(key, token)
	d := &delivery{m: m, op: protocol.OpRelease, key: key, token: token, origin: origin, isFollowed: true}
	d.start()
}

func (g *Grant) hasRelease() bool { return g.release.m != nil }

// startRelease returns the release of the lock, or nil for a lock that is detached.
func (g *Grant) startRelease() *delivery {
	m := g.m
	d := &g.release
	if g.state == grantDetached {
		return nil
	}
	if g.hasRelease() {
		return d
	}
	d.initRelease(g)
	if g.isResumed() {
		g.check()
	}
	g.end(ErrReleased)
	// The grant may come again for a repeated nonce, before the release has arrived (SPEC.md 13.10).
	m.grants.rememberReleased(g.key, g.token)

	mayStand := g.isRevoked && m.now < g.expires && !g.mayBeAnothers()
	switch {
	case m.isClosed() && mayStand:
		d.makeLate()
	case m.IsDisconnected(), g.cause == ErrClosed:
		d.end(ErrClosed, DidNotHappen)
		return d
	case g.mayBeAnothers():
		d.end(ErrLeaseLost, DidNotHappen)
		return d
	}
	if g.isResumed() {
		d.recordsClaim = true
		d.addUnawaited() // the next acquire can't follow its R
	}
	d.start()
	return d
}

func (d *delivery) initRelease(g *Grant) {
	d.m = g.m
	d.op = protocol.OpRelease
	d.key = g.key
	d.token = g.token
	d.origin = g.origin
	d.grant = g
	d.isFollowed = true
}

// awaitRelease has call wait for d, which may be nil.
func (m *Machine) awaitRelease(call *Call, d *delivery, isFast bool) {
	switch {
	case d == nil:
		m.finish(call, nil)
	case d.isDone:
		m.finish(call, d.failure)
	default:
		call.operation = d
		d.callers.push(&call.link, call)
		d.weigh()
		if isFast && d.lastConn != nil {
			d.makeFast()
		}
	}
}

// abandon ends the call, and not the sending.
func (d *delivery) abandon(call *Call, reason error) {
	call.link.unlink()
	d.weigh()
	d.m.closing.review()
	d.m.finish(call, &Failure{Op: "release", Key: d.key, Outcome: MayHaveHappened, Reason: reason})
}

// released is called when a release of the grant has ended with reason. It returns what its callers hear.
func (g *Grant) released(reason error) error {
	isNotHeld := errors.Is(reason, ErrNotHeld)
	if g.isResumed() && (reason == nil || isNotHeld) {
		g.claim.releaseClaim() // no sooner, or the next caller could still renew the lock
	}
	// The count ends before the lease, so the release of a lost lock may succeed. But the work has outlasted the
	// lock, whatever the server says, and also if none answers (SPEC.md 13.28, 13.32).
	hidesLoss := reason == nil || reason == ErrUndelivered
	switch {
	case hidesLoss && g.state == grantLost, isNotHeld && g.isRevoked:
		return g.cause
	case reason == ErrUndelivered && g.release.began >= g.expires:
		return ErrLeaseLost // nobody has watched the lease, so its end went unnoticed
	}
	return reason
}

// reportFailedRelease tells the hook of a loss that only the release has shown, and the log of a failure that no
// caller hears of.
func (d *delivery) reportFailedRelease() {
	m := d.m
	g := d.grant
	var waiter any
	if d.callers.len > 0 {
		waiter = d.callers.head.item.Waiter
	}
	switch {
	case d.hasGoneOn && !g.isClaim():
		m.warn("stile: a fast release has failed", "key", d.key, "reason", m.errorOf(d.failure))
		g.reportLoss(m.errorOf(d.failure), waiter)
	case !d.isOwed && errors.Is(d.failure.Reason, ErrNotHeld):
		g.reportLoss(m.errorOf(d.failure), waiter)
	}
}
