package machine

import (
	"errors"
	"fmt"
	"time"
)

// count is the lease as the client counts it (SPEC.md 13.11).
//
// All safety rests on this: expires never lies after the server's own end of the lease. So the count begins at the
// sending of a request, leaves a margin for the clock, and allows for every keep that a server may still read.
type count struct {
	expires     Time
	lease       time.Duration // as it was granted last
	asked       time.Duration // what renewals ask for; 0 for as much as was granted last
	confirmedAt Time          // when the grant or the answer to the latest keep was read
	// keepCap is the shortest lease among the keeps that have no answer, or 0. A server may read such a keep
	// after a later one, and then it shortens that one's lease.
	keepCap time.Duration
	// wholeLease is the length that an error names. It does not shrink with the renewals under an account's
	// max-hold, which would look like a wrong unit (SPEC.md 13.33).
	wholeLease time.Duration
}

// counted returns 99 % of a lease. The rest allows for a clock that runs slower than the server's (SPEC.md 7.4).
func counted(lease time.Duration) time.Duration { return lease - lease/100 }

// capped returns the shorter of a lease and a cap, which is 0 if there is none.
func capped(lease, limit time.Duration) time.Duration {
	if limit == 0 {
		return lease
	}
	return min(lease, limit)
}

// setLease counts a lease that the server has begun at start or later.
func (c *count) setLease(lease time.Duration, start Time) {
	c.lease = lease
	c.wholeLease = max(c.wholeLease, capped(lease, c.keepCap))
	c.expires = start + counted(capped(lease, c.keepCap))
}

// firstThirdEnds returns when a third of the lease has passed.
func (c *count) firstThirdEnds() Time {
	lease := capped(c.lease, c.keepCap)
	return c.expires - counted(lease) + lease/3
}

// Lease returns the lease as it was granted last.
func (g *Grant) Lease() time.Duration { return g.lease }

// Expires returns the end of the count. That of a resumed lock is never later than that of its claim.
func (g *Grant) Expires() Time {
	if g.isResumed() {
		return min(g.expires, g.claim.expires)
	}
	return g.expires
}

// lowerCount moves the end of the count, unless that would make it later.
func (g *Grant) lowerCount(to Time) {
	if to < g.expires {
		g.expires = to
		g.check()
		g.schedule()
	}
}

// check declares the lock lost if its count has ended, or its MaxHold has passed. All that relies on a held lock
// calls it first, because timers are late in a process that was paused.
func (g *Grant) check() {
	m := g.m
	if g.state == grantHeld && m.now >= g.expires {
		g.end(g.withRefusal(ErrLeaseLost))
	}
	if g.state == grantHeld && m.now >= g.holdEnds() {
		m.warn("stile: lock lost: it has reached its MaxHold, and is not renewed any more", "key", g.key, "max_hold", g.maxHold)
		g.revoke(fmt.Errorf("%w: the lock has reached its MaxHold of %v", ErrLeaseLost, g.maxHold))
	}
	if g.isResumed() {
		g.claim.check()
	}
}

// lostLease returns the length of the lease if its end is the reason of a failure, and otherwise 0 (SPEC.md 13.33).
func (g *Grant) lostLease(reason error) time.Duration {
	hasRunOut := g.m.now >= g.Expires() && !g.isRevoked && !g.isUnconfirmed
	if !hasRunOut || !errors.Is(reason, ErrLeaseLost) {
		return 0
	}
	return g.wholeLease
}

// HasRunOutUnreleased reports whether the count has ended, and the lock is neither released nor passed on.
func (g *Grant) HasRunOutUnreleased() bool {
	isGivenUp := g.hasRelease() || g.isPassedOn
	return !isGivenUp && g.lostLease(ErrLeaseLost) != 0
}

// holdEnds returns when the lock reaches its MaxHold (SPEC.md 13.28).
func (g *Grant) holdEnds() Time {
	if g.maxHold == 0 {
		return Never
	}
	return g.grantedAt + g.maxHold
}

// maxNotice limits how long before the end of its lease a leader is asked to stop.
const maxNotice = 10 * time.Second

// notice tells a leader when only a third of its lease is left, so that it can stop before the next one begins.
type notice struct {
	grant *Grant
	stop  func(cause error)
	// lease is the longest that it has seen. Under an account's max-hold the leases shrink, and the time to
	// stop must not shrink with them.
	lease time.Duration
	timer timer
}

// GiveNotice asks for the effect [Notice] with stop, when the lease of a held lock is about to end.
func (m *Machine) GiveNotice(g *Grant, stop func(cause error)) {
	if g.state != grantHeld {
		return
	}
	g.notice = &notice{grant: g, stop: stop}
	m.soon(&g.notice.timer, g.notice)
}

func (n *notice) onTimer() {
	g := n.grant
	n.lease = capped(max(n.lease, g.lease), g.asked)
	due := g.expires - min(n.lease/3, maxNotice)
	if g.m.now < due {
		g.m.timers.set(&n.timer, n, due)
		return
	}
	g.m.emit(Notice{n.stop})
}

func (g *Grant) endNotice() {
	if g.notice != nil {
		g.m.timers.stop(&g.notice.timer)
	}
}
