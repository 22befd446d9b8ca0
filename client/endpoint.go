package client

import (
	"context"
	"time"
)

// endpoint is one place in the rotation: an address and at most one connection to
// it. Its goroutine dials, reads until the connection ends, and waits for the
// next beat, or for a call that needs the address now.
type endpoint struct {
	c      *Client
	addr   address
	listed bool      // given to Dial; else only a redirect named it
	home   *endpoint // itself, or the endpoint that it is a further connection of

	conn    *conn     // nil while down; not yet live while its hello is unanswered
	trying  bool      // a dial or a hello is under way, or about to begin
	goodIP  string    // of its name, the one that worked last
	lostAt  time.Time // when the last live connection ended
	lastErr error     // why it is down

	// spare: it answered a redirect. A spare stays connected and serves
	// again when a redirect names it, when it is reconnected, or when nothing
	// else is live.
	spare bool

	beatAt   time.Time // the next try in the background
	demanded bool      // the next try is on demand
	urgent   bool      // a call waits for the try
	wake     chan struct{}
	removed  bool

	// For the IP address that is being tried (dial.go).
	tryEnds  time.Time
	tryTimer *time.Timer
	tryStop  context.CancelFunc

	firstTried bool

	dialled   uint64    // Client.dials when the last try ended, however it did
	failures  int       // in a row
	restUntil time.Time // not dialled on demand before
	widenAt   time.Time // no further connection is dialled before

	// For the rules on redirects (redirect.go).
	served bool
	ceased time.Time // unlisted: since when it does not serve
	retire *time.Timer
}

func (c *Client) addEndpoint(a address, listed bool) *endpoint {
	s := &endpoint{c: c, addr: a, listed: listed, wake: make(chan struct{}, 1)}
	now := time.Now()
	s.home, s.beatAt = s, now
	if listed {
		s.trying = true
	}
	c.endpoints = append(c.endpoints, s)
	c.wg.Add(1)
	go s.run()
	return s
}

func (s *endpoint) kick() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *endpoint) run() {
	defer s.c.wg.Done()
	for s.await() {
		s.try()
	}
}

// beats reports whether the endpoint is dialled in the background: an address
// that only a redirect named must have served first.
func (s *endpoint) beats() bool { return !s.isFurther() && (s.listed || s.served) }

// await sleeps until the endpoint is to be dialled. It returns false when there
// is nothing left to do.
func (s *endpoint) await() bool {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		s.c.mu.Lock()
		if s.c.disconnected || s.removed {
			s.c.mu.Unlock()
			return false
		}
		now := time.Now()
		left := time.Hour
		if s.beats() {
			left = s.beatAt.Sub(now)
		}
		if s.demanded {
			left = min(left, s.restUntil.Sub(now))
		}
		if left <= 0 {
			s.begin(now)
			s.c.mu.Unlock()
			return true
		}
		s.c.mu.Unlock()
		timer.Reset(left)
		select {
		case <-s.wake:
		case <-timer.C:
		}
	}
}

// begin starts a try. The beat goes on from its start; a try on demand is
// extra and leaves the beat as it is, unless that falls due meanwhile.
func (s *endpoint) begin(now time.Time) {
	if !s.beatAt.After(now) {
		s.beatAt = now.Add(s.c.cfg.jitter(beatEvery))
	}
	s.trying, s.demanded = true, false
}

// demand asks for a try now, or cuts the time of the one under way to the connect timeout.
func (s *endpoint) demand(now time.Time) {
	s.urgent = true
	switch limit := s.c.cfg.connectTimeout; {
	case !s.trying:
		s.trying, s.demanded = true, true
		s.kick()
	case s.tryTimer != nil && s.tryEnds.Sub(now) > limit:
		s.tryEnds = now.Add(limit)
		s.tryTimer.Reset(limit)
	}
}

// tryFailed ends a try that came to nothing, and lets go on whoever waited
// for it.
func (s *endpoint) tryFailed(err error, now time.Time) {
	s.lastErr = err
	s.tryEnded()
	s.fails(now)
	if !s.c.disconnected {
		s.c.cfg.log.Debug("stile: cannot connect", "addr", s.addr.text, "reason", err)
	}
	if s.isFurther() {
		s.furtherFailed(err, now)
	}
	s.c.wake(now)
}

// fails counts a failed try. The next one on demand comes after a pause that
// doubles, however many calls need the address.
func (s *endpoint) fails(now time.Time) {
	s.restUntil = now.Add(retryPause(s.failures))
	s.failures++
}

func (s *endpoint) tryEnded() {
	s.trying, s.urgent = false, false
	s.c.dials++
	s.dialled = s.c.dials
	s.stopTimers()
	if s.listed && !s.firstTried {
		s.firstTried = true
		if s.c.untried--; s.c.untried == 0 {
			s.c.markReady()
		}
	}
}

func (s *endpoint) stopTimers() {
	if s.tryTimer != nil {
		s.tryTimer.Stop()
		s.tryTimer = nil
		s.tryStop()
	}
	if s.c.disconnected && s.retire != nil {
		s.retire.Stop()
	}
}

// serves puts a connection whose hello was answered into the rotation.
func (s *endpoint) serves(now time.Time) {
	s.tryEnded()
	if s.isFurther() {
		s.closeWhenIdle()
		return
	}
	s.traceReconnect(now)
	back := s.failures > 0
	s.c.lifelines.connected(s, back || s.served)
	s.lastErr = nil
	s.spare, s.served, s.failures = false, true, 0
	s.ceased = time.Time{}
	s.c.markReady()
	s.c.due.connected(back, now) // first, so that acquires follow the releases
	s.c.wake(now)
	for _, l := range s.c.held {
		l.recheck()
	}
	for k := range s.c.keeps {
		k.again()
	}
}

// lost takes note that n ended. One that ended before anything was read on it
// was a failed try, and the beat goes on as if it had been refused; else the
// beat starts anew from the drop.
func (s *endpoint) lost(n *conn, reason error, now time.Time) {
	if s.conn != n {
		return
	}
	s.conn = nil
	s.lastErr = reason
	if n.silence.everRead {
		s.beatAt = now.Add(s.c.cfg.jitter(beatEvery))
	}
	if n.wasLive && !s.c.disconnected && !s.removed {
		s.c.troubles++
		s.lostAt = now
		s.c.cfg.log.Info("stile: connection lost", "addr", s.addr.text, "reason", reason)
	}
	switch {
	case !s.isFurther():
		s.ceases(now)
	case n.wasLive:
		s.endFurther()
	}
}

// reason says, for an error, why the address is of no use now.
func (s *endpoint) reason() string {
	switch {
	case s.conn != nil && s.conn.live && s.spare:
		return "connected; redirects"
	case s.conn != nil && s.conn.silence.silent:
		return "silent"
	case s.conn != nil && s.conn.live:
		return "connected"
	case s.lastErr != nil:
		return s.lastErr.Error()
	}
	return "no connection yet"
}
