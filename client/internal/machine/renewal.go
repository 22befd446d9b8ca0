package machine

import (
	"errors"
	"slices"
	"time"
)

// leastRest lies between the end of a keep and the next renewal, so that a tiny lease is not renewed in a hot loop.
const leastRest = time.Millisecond

// retryForbidden is the pause after a renewal that was answered "forbidden".
const retryForbidden = 3 * time.Second

// renewal is the part of a grant that sends a keep after each third of the lease (SPEC.md 13.32).
type renewal struct {
	isAutomatic bool
	isDefault   bool    // see Options.RenewsByDefault
	isUrgent    bool    // the next keep is due at once
	calls       []*Call // of Machine.Renew
	restUntil   Time
}

func (r *renewal) isWanted() bool { return r.isAutomatic || r.isDefault || len(r.calls) > 0 }

// StartRenewal has a lock renewed until it ends, or until [Machine.StopRenewal].
func (m *Machine) StartRenewal(g *Grant) {
	g.renewal.isAutomatic = g.state == grantHeld
	g.schedule()
}

// StopRenewal ends what StartRenewal or [Options.Renews] began.
func (m *Machine) StopRenewal(g *Grant) {
	g.renewal.isAutomatic = false
	g.dropUnwantedRenewal()
}

// EndDefaultRenewal leaves the renewals to the user. A keep that is under way goes on, because an unanswered one
// would cap all later counts (SPEC.md 13.11).
func (m *Machine) EndDefaultRenewal(g *Grant) {
	g.renewal.isDefault = false
	g.schedule()
}

// Renew has a lock renewed while call waits. The call finishes when the lock has ended, or can't be renewed.
func (m *Machine) Renew(call *Call, g *Grant) {
	m.Watch(g)
	if g.state != grantHeld {
		m.finish(call, nil)
		return
	}
	call.operation = renewing{g}
	g.renewal.calls = append(g.renewal.calls, call)
	g.schedule()
}

// renewing is the operation of [Machine.Renew].
type renewing struct{ g *Grant }

func (r renewing) abandon(call *Call, _ error) {
	g := r.g
	g.renewal.calls = slices.DeleteFunc(g.renewal.calls, func(other *Call) bool { return other == call })
	g.dropUnwantedRenewal()
	g.m.finish(call, nil)
}

func (g *Grant) dropUnwantedRenewal() {
	k := g.currentKeep()
	if k != nil && k.kind == keepRenewal && !g.renewal.isWanted() {
		k.end(nil, Happened)
	}
	g.schedule()
}

// stopAllRenewal also finishes the calls of Renew.
func (g *Grant) stopAllRenewal() {
	calls := g.renewal.calls
	g.renewal = renewal{}
	for _, call := range calls {
		g.m.finish(call, nil)
	}
}

// endRenewal is for a lock that has ended. A keep of its user still gets its answer.
func (g *Grant) endRenewal() {
	g.stopAllRenewal()
	k := g.currentKeep()
	if k != nil && (k.kind == keepRenewal || k.kind == keepCheck) {
		k.end(nil, Happened)
	}
}

// nextRenewal returns Never while a keep is under way, because its end changes what is due.
func (g *Grant) nextRenewal() Time {
	switch {
	case !g.renewal.isWanted() || g.currentKeep() != nil:
		return Never
	case g.renewal.isUrgent:
		return g.renewal.restUntil
	}
	return max(g.firstThirdEnds(), g.renewal.restUntil)
}

func (g *Grant) restFromRenewal(pause time.Duration) {
	g.renewal.restUntil = max(g.renewal.restUntil, g.m.now+pause+leastRest)
	g.schedule()
}

func (g *Grant) renew() {
	g.isWatched = true
	g.renewal.isUrgent = false
	if g.renewal.isDefault && g.m.settings.IsForgotten(g) {
		g.m.warn("stile: a lock was never released, and nothing refers to it, so its lease runs out", "key", g.key)
		g.m.EndDefaultRenewal(g)
		return
	}
	call := new(Call)
	call.then = func() {
		if call.failure != nil {
			g.renewalFailed(call.failure)
		}
	}
	g.newKeep(call, keepRenewal)
}

func (g *Grant) renewalFailed(failure *Failure) {
	m := g.m
	reason := failure.Reason
	if errors.Is(reason, ErrNotHeld) || reason == ErrClosed || reason == errNoKeep {
		g.stopAllRenewal()
		g.schedule()
		return
	}
	m.warn("stile: cannot renew the lease", "key", g.key, "reason", m.errorOf(failure))
	if g.keeping.forbidden != nil && reason == g.keeping.forbidden {
		g.restFromRenewal(retryForbidden) // until an operator changes the account
		return
	}
	g.restFromRenewal(ResendEvery)
}

// checkAfterReconnect renews or checks a lock whose connection was lost (SPEC.md 13.18). A server that has
// restarted may have forgotten the lock, and granted its key again.
//
// A lock that the client doesn't renew is checked with W. A K would give it time that its user has not asked for,
// and a late copy could shorten the lease of a process that the lock is passed on to.
func (g *Grant) checkAfterReconnect() {
	if g.origin == nil || g.origin.state != connDead {
		return
	}
	switch {
	case g.renewal.isWanted():
		g.renewal.isUrgent = true
		g.schedule()
	case g.isWatched && g.origin.speaks(profileKeep) && g.currentKeep() == nil:
		g.newKeep(&Call{then: func() {}}, keepCheck) // the effect Ended tells of a loss
	}
}

// showsGrant reports whether the answer to a W allows that the grant with the token is held. The answer names
// only the holder with the lowest token.
func showsGrant(ans *answer, token uint64) bool {
	mayBeAmongOthers := ans.Token < token && ans.Holders > 1
	return ans.Token == token || mayBeAmongOthers
}

// checked takes the good answer to a check, which never raises the count.
func (k *keep) checked(r *request, ans *answer) {
	g := k.grant
	g.origin = r.conn
	if ans.Token == g.token {
		g.lowerCount(r.sent + counted(ans.Lease))
	}
	k.end(nil, Happened)
}
