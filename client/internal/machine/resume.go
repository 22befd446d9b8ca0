package machine

import "time"

// Detach passes a lock on, so that the client sends nothing more for it (SPEC.md 13.22). For a resumed lock, the call
// waits for the release of the claim as for a fast release, because the program may exit next.
func (m *Machine) Detach(call *Call, g *Grant) {
	g.untie()
	if g.isResumed() {
		g.check()
	}
	hasClaim := g.isResumed() && g.state == grantHeld
	isFast := hasClaim && g.claim.isSure()
	// The grant of a lost lock may still stand, so another process may resume that lock too.
	g.isPassedOn = g.isPassedOn || !g.hasRelease()
	g.end(ErrDetached)
	if !hasClaim {
		m.finish(call, nil)
		return
	}
	m.awaitRelease(call, g.claim.releaseClaim(), isFast)
}

// Resume finishes with the [Grant] of a lock that another process has detached, and renews it. The caller has
// acquired claim, which is released if the call fails.
func (m *Machine) Resume(call *Call, key string, token uint64, options *Options, claim *Grant) {
	claim.check()
	old := m.keys.of[key].find(token)
	var refusal error
	switch {
	case m.isClosed():
		refusal = ErrClosed
	case claim.state != grantHeld:
		refusal = claim.cause
	case old != nil && (old.isResumed() || old.isClaim()):
		refusal = ErrAlreadyResumed // the server has forgotten that claim, and its holder doesn't know yet
	}
	if refusal != nil {
		claim.releaseClaim()
		m.finish(call, &Failure{Op: "resume", Key: key, Outcome: DidNotHappen, Reason: refusal})
		return
	}
	if old != nil {
		old.end(ErrDetached)
	}
	g := m.newUnconfirmed(key, token, options.Lease)
	g.maxHold = options.MaxHold
	g.enter(m.keys.use(key))
	g.schedule()
	g.claim = claim
	claim.resumed = g
	g.isShared = options.Share != 0
	g.origin = claim.origin
	first := m.delegate(call, func(first *Call) {
		if first.failure != nil {
			g.failUnconfirmed(first.failure)
			claim.releaseClaim()
		} else {
			m.StartRenewal(g)
			call.Grant = g
		}
		m.finish(call, first.failure)
	})
	g.keepFor(first, options.Lease)
}

// KeepToken is Keep for a grant that is known by key and token. It finishes with a [Grant] that tells the new lease.
// Unless the client holds the grant itself, that one is known to no other call, and is never held.
func (m *Machine) KeepToken(call *Call, key string, token uint64, lease time.Duration) {
	call.Grant = m.keys.of[key].find(token)
	if call.Grant != nil {
		m.Keep(call, call.Grant, lease)
		return
	}
	g := m.newUnconfirmed(key, token, lease)
	call.Grant = g
	only := m.delegate(call, func(only *Call) {
		if only.failure != nil {
			g.failUnconfirmed(only.failure)
		}
		m.finish(call, only.failure)
	})
	g.keepFor(only, lease)
}

// newUnconfirmed makes the grant for a token that no server has confirmed yet.
func (m *Machine) newUnconfirmed(key string, token uint64, lease time.Duration) *Grant {
	g := m.newGrant(key, token)
	g.isUnconfirmed = true
	g.asked = lease.Truncate(time.Millisecond)
	g.expires = m.now + DeliverFor
	return g
}

// failUnconfirmed ends a grant whose first keep has failed, and corrects the reason, since it had no lease to lose.
func (g *Grant) failUnconfirmed(failure *Failure) {
	if !g.isUnconfirmed {
		return
	}
	g.check()
	wasUnanswered := g.cause == ErrLeaseLost && g.m.now >= g.expires
	if failure.Reason == ErrLeaseLost && !wasUnanswered {
		failure.Reason = ErrNotHeld
	}
	if wasUnanswered {
		failure.Reason = ErrUndelivered
		failure.Addrs = g.m.Addrs()
	}
	g.end(ErrLeaseLost) // the grant at the server stays as it is
}
