package machine

import (
	"slices"
	"time"
)

// Grant is a lock, from the server's answer until it is released, lost or detached. It never returns to being held.
type Grant struct {
	// Owner belongs to the API.
	Owner any
	// EndWork is for the API to call at the effect [Ended]. It may be nil.
	EndWork func(cause error)

	m         *Machine
	key       string
	token     uint64
	grantedAt Time
	origin    *Conn  // where the grant or its last renewal came from
	troubles  uint64 // pool.troubles at the grant
	isShared  bool

	state grantState
	// isWatched: somebody wants to hear of its end on time. Otherwise the end is noticed at its next use.
	isWatched bool
	// isRevoked: it was lost by its limit, by a refused keep or by the closing, and may still stand at the server.
	isRevoked bool
	// isPassedOn: it was detached, perhaps after its loss.
	isPassedOn bool
	// isUnconfirmed: only its key and token are known, and expires is only how long its first keep tries.
	isUnconfirmed bool
	isOutstanding bool
	events        events
	cause         error // why it is not held any more

	count
	maxHold time.Duration // 0 for none
	timer   timer         // for all that is due
	notice  *notice

	keeping *keeping // nil until its first keep
	renewal renewal
	release delivery

	keyState      *keyState // nil unless it is among the held grants
	keyLink, link link[Grant]

	claim   *Grant   // of a resumed lock
	resumed *Grant   // of a claim
	several *several // while that call waits for its other keys
}

type grantState uint8

const (
	grantHeld grantState = iota
	grantLost
	grantReleased
	grantDetached
)

func (m *Machine) newGrant(key string, token uint64) *Grant {
	g := m.settings.NewGrant()
	g.m = m
	g.key = key
	g.token = token
	g.grantedAt = m.now
	g.confirmedAt = m.now
	g.troubles = m.pool.troubles
	return g
}

// Key never changes, so it may be read at any time, like Token, IsShared and GrantedAt.
func (g *Grant) Key() string { return g.key }

// Token returns the fencing token.
func (g *Grant) Token() uint64 { return g.token }

// IsShared reports whether others may hold the key at the same time.
func (g *Grant) IsShared() bool { return g.isShared }

// GrantedAt returns when the client got the grant.
func (g *Grant) GrantedAt() Time { return g.grantedAt }

// Cause returns why the lock is not held any more, or nil.
func (g *Grant) Cause() error { return g.cause }

// Watch has the effect [Ended] come on time, unless the lock has ended already.
func (m *Machine) Watch(g *Grant) {
	g.check()
	g.isWatched = true
	g.schedule()
}

// schedule sets the timer. It is called after every change of what is due.
func (g *Grant) schedule() {
	at := Never
	isHeld := g.state == grantHeld
	if g.isOutstanding || (isHeld && (g.isWatched || g.renewal.isWanted())) {
		at = g.expires
	}
	if isHeld {
		at = min(at, g.holdEnds(), g.nextRenewal())
	}
	g.m.timers.set(&g.timer, g, at)
}

func (g *Grant) onTimer() {
	g.check()
	if g.m.now >= g.expires {
		g.removeOutstanding()
	}
	if g.state == grantHeld && g.nextRenewal() <= g.m.now {
		g.renew()
	}
	g.schedule()
}

// end takes note that the lock is not held any more. It sends nothing.
func (g *Grant) end(cause error) {
	if g.state != grantHeld {
		return
	}
	g.cause = cause
	switch cause {
	case ErrReleased:
		g.state = grantReleased
	case ErrDetached:
		g.state = grantDetached
	default:
		g.state = grantLost
		g.addOutstanding()
	}
	g.forget()
	g.reportEnd()
	if g.isWatched || g.EndWork != nil {
		g.m.emit(Ended{g})
	}
	g.endRenewal()
	g.endNotice()
	g.endClaimPair()
	if g.several != nil {
		g.several.hasLoss = true
		g.several.wake()
	}
	g.schedule()
}

// revoke declares a lock lost whose grant may last until the end of its lease. The client must not release that
// grant by itself: the work may still be running, and the next holder would run beside it.
func (g *Grant) revoke(cause error) {
	if g.state == grantHeld {
		g.isRevoked = true
		g.end(cause)
	}
}

const (
	// pastGrants is how many released grants are remembered, in case a server sends one again.
	pastGrants = 1024
	// leastPruned is the number of held grants at which those are first looked for that nobody has released.
	leastPruned = 1024
)

type grantID struct {
	key   string
	token uint64
}

// grants has the grants that calls have got, so that none is handed out twice (SPEC.md 13.13).
type grants struct {
	held    list[Grant]
	pruneAt int
	past    []grantID // by token; it forgets by overwriting
}

// enter makes a grant known. Now and then it forgets the locks that were neither released nor kept.
func (g *Grant) enter(s *keyState) {
	t := &g.m.grants
	if t.held.len >= max(leastPruned, t.pruneAt) {
		for _, old := range t.all() {
			old.check()
		}
		t.pruneAt = 2 * t.held.len
	}
	t.held.push(&g.link, g)
	g.keyState = s
	before := s.lastUpTo(g.token)
	if before == nil {
		s.grants.pushFront(&g.keyLink, g)
	} else {
		s.grants.insert(&g.keyLink, g, before, before.next)
	}
}

func (g *Grant) forget() {
	if g.keyState != nil {
		g.link.unlink()
		g.keyLink.unlink()
		g.m.keys.touch(g.keyState)
		g.keyState = nil
	}
}

// all returns a copy, because the end of a grant may end its claim too.
func (t *grants) all() []*Grant { return slices.Collect(t.held.all()) }

// lastUpTo returns the held grant with the greatest token up to token. Tokens rise, so that is usually the last one.
func (s *keyState) lastUpTo(token uint64) *link[Grant] {
	k := s.grants.tail
	for k != nil && k.item.token > token {
		k = k.prev
	}
	return k
}

// find returns nil unless the client holds that grant. s may be nil.
func (s *keyState) find(token uint64) *Grant {
	if s == nil {
		return nil
	}
	g := s.lastUpTo(token).get()
	if g == nil || g.token != token {
		return nil
	}
	return g
}

func (t *grants) rememberReleased(key string, token uint64) {
	if t.past == nil {
		t.past = make([]grantID, pastGrants)
	}
	t.past[token%pastGrants] = grantID{key, token}
}

// HasReleased reports whether the client has begun the release of this grant of late.
func (m *Machine) HasReleased(key string, token uint64) bool { return m.grants.wasReleased(key, token) }

func (t *grants) wasReleased(key string, token uint64) bool {
	return t.past != nil && t.past[token%pastGrants] == grantID{key, token}
}

// knows reports whether a call has the grant, or had it of late.
func (t *grants) knows(s *keyState, token uint64) bool {
	return t.wasReleased(s.key, token) || s.find(token) != nil
}
