package machine

import (
	"log/slog"
	"slices"
	"time"
)

// ReconnectEvery is the time between two dials in the background (SPEC.md 13.2).
const ReconnectEvery = 3 * time.Second

// BackgroundConnectTimeout is the least time for a dial that no call waits for (SPEC.md 13.2).
const BackgroundConnectTimeout = 3 * time.Second

// endpoint is an address with at most one connection. It is dialled in the background, and on demand when
// a call needs it now.
type endpoint struct {
	m        *Machine
	address  Address
	isListed bool      // the user has given it, and not only a redirect
	home     *endpoint // itself, or the endpoint that it is a further connection of

	conn       *Conn  // nil until a dial has succeeded; it is live after its hello
	attempt    *Conn  // from the start of an attempt until it has failed or is live
	goodTarget string // the IP address that worked last
	lastErr    error  // why it is down
	lostAt     Time   // when the last live connection ended

	spokeHTTP  bool // that is logged once, and not at each attempt
	isTrying   bool // an attempt is under way, or is about to begin
	isDemanded bool // the next attempt begins at restUntil
	isUrgent   bool // a call waits for the attempt
	isSpare    bool // it has redirected, and is out of the rotation (SPEC.md 13.5)
	isStopped  bool // it is never dialled again
	hasServed  bool

	reconnectAt Time   // the next attempt in the background
	restUntil   Time   // no attempt on demand begins before
	failures    int    // of attempts in a row
	lastAttempt uint64 // pool.attempts when its last attempt ended
	timer       timer  // for the next attempt

	ceasedAt    Time  // since when an unlisted address does not serve; 0 while it does
	widenAt     Time  // no further connection to this address is dialled before
	retireTimer timer // of an unlisted address or a further connection
}

func newEndpoint(m *Machine, address Address, isListed bool) *endpoint {
	e := &endpoint{m: m, address: address, isListed: isListed, reconnectAt: m.now}
	e.home = e
	return e
}

func (e *endpoint) isLive() bool   { return e.conn.isLive() }
func (e *endpoint) isUsable() bool { return e.conn.isUsable() }

// isResting reports whether the endpoint is down, and no attempt is coming but that in the background.
func (e *endpoint) isResting() bool { return e.conn == nil && !e.isTrying }

// schedule sets the timer for the next attempt. An address that only a redirect has named must have served
// before it is dialled in the background.
func (e *endpoint) schedule() {
	at := Never
	isDown := e.conn == nil && e.attempt == nil && !e.isStopped
	reconnects := !e.isFurther() && (e.isListed || e.hasServed)
	if isDown && reconnects {
		at = e.reconnectAt
	}
	if isDown && e.isDemanded {
		at = min(at, e.restUntil)
	}
	e.m.timers.set(&e.timer, e, max(at, e.m.now))
}

// onTimer begins an attempt. One on demand is extra, and leaves the pace in the background as it is.
func (e *endpoint) onTimer() {
	if e.reconnectAt <= e.m.now {
		e.postponeReconnect()
	}
	e.isTrying = true
	e.isDemanded = false
	e.prepare()
}

func (e *endpoint) postponeReconnect() {
	e.reconnectAt = e.m.now + e.m.settings.Jitter(ReconnectEvery)
}

// demand asks for an attempt now, or hurries the one that is under way.
func (e *endpoint) demand() {
	e.isUrgent = true
	if e.attempt != nil {
		e.attempt.hurry()
	}
	if !e.isTrying {
		e.isTrying = true
		e.isDemanded = true
		e.schedule()
	}
}

func (e *endpoint) attemptEnded() {
	e.attempt = nil
	e.isTrying = false
	e.isUrgent = false
	e.m.pool.attempts++
	e.lastAttempt = e.m.pool.attempts
}

// attemptFailed lets those go on that have waited for the attempt. The pause before the next one on demand
// doubles, however many calls need the address.
func (e *endpoint) attemptFailed(err error) {
	m := e.m
	e.attemptEnded()
	e.lastErr = err
	if e.isStopped {
		return
	}
	e.restUntil = m.now + backoff(e.failures)
	e.failures++
	e.schedule()
	m.log(slog.LevelDebug, "stile: cannot connect", "addr", e.address.Text, "reason", err)
	isUntried := func(other *endpoint) bool { return other.isListed && other.lastAttempt == 0 }
	if !slices.ContainsFunc(m.pool.endpoints, isUntried) {
		m.emit(Ready{})
	}
	if e.isFurther() {
		e.furtherFailed(err)
	}
	m.offerConnections()
}

// becameLive puts a connection into the rotation, and offers it to all that wait for one.
func (e *endpoint) becameLive() {
	m := e.m
	e.attemptEnded()
	hasMoved := e.hasServed && e.goodTarget != e.conn.Target() // also after it was astray
	e.home.goodTarget = e.conn.Target()
	if e.isFurther() {
		e.closeWhenIdle()
		return
	}
	if e.lostAt != 0 {
		m.emit(Reconnect{Addr: e.address.Text, Duration: m.now - e.lostAt})
	}
	hadFailed := e.failures > 0
	if !m.isClosed() { // a closed client only keeps the lifelines that it has
		if hasMoved {
			m.tellLifelines(Retired{e.address}) // its lifeline may lead to another node now
		}
		m.tellLifelines(Reached{Address: e.address, IsListed: e.isListed, Target: e.goodTarget, IsBack: hadFailed || e.hasServed})
	}
	e.lastErr = nil
	e.failures = 0
	e.isSpare = false
	e.hasServed = true
	e.serves()
	m.emit(Ready{})

	m.deliveries.offerConnection(hadFailed) // first, so that acquires follow the releases
	m.offerConnections()
	for _, g := range m.grants.all() {
		g.checkAfterReconnect()
	}
	for k := range m.keeps.all() {
		k.wake()
	}
}

// lost takes note that the connection has ended. One on which nothing was read is like a refused dial, and
// leaves the pace as it is. So an address that accepts and hangs up is not dialled in a hot loop.
func (e *endpoint) lost(reason error, wasLive bool) {
	hadSpoken := e.conn.silence.hasHeard
	if wasLive && !e.conn.isOverLimit {
		e.m.pool.lostAt = e.m.now
	}
	e.conn = nil
	e.lastErr = reason
	if e.isStopped {
		return
	}
	if hadSpoken {
		e.postponeReconnect()
	}
	if wasLive {
		e.m.pool.troubles++
		e.lostAt = e.m.now
		e.m.log(slog.LevelInfo, "stile: connection lost", "addr", e.address.Text, "reason", reason)
	}
	switch {
	case !e.isFurther():
		e.ceases()
		e.schedule()
	case wasLive:
		e.endFurther()
	}
}

// stop ends all timers of the endpoint for good.
func (e *endpoint) stop() {
	e.isStopped = true
	e.m.timers.stop(&e.timer)
	e.m.timers.stop(&e.retireTimer)
}

// hangUp ends the connection or the attempt of a stopped endpoint.
func (e *endpoint) hangUp() {
	switch {
	case e.attempt != nil:
		e.attempt.Closed(ErrClosed)
	case e.conn != nil:
		e.conn.halfClose()
	}
}

// describe says why the address is of no use now.
func (e *endpoint) describe() AddrError {
	a := AddrError{Addr: e.address.Text}
	if !e.isLive() {
		a.Err = e.lastErr
	}
	switch {
	case e.isLive() && e.isSpare:
		a.Reason = "connected; redirects"
	case e.conn != nil && e.conn.silence.isSilent:
		a.Reason = "silent"
	case e.isLive():
		a.Reason = "connected"
	case e.lastErr != nil:
		a.Reason = e.lastErr.Error()
	default:
		a.Reason = "no connection yet"
	}
	return a
}
