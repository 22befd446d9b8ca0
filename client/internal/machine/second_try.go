package machine

import "errors"

// No caller waits for the answer to a fast release, or to the release of a claim. The next acquire of the key
// follows such a release, but its first copy may be lost, redirected or refused. So an acquire that then times
// out waits for the release, and tries once more (SPEC.md 13.24).

// addUnawaited enters a release of that kind in the state of its key, until it ends.
func (d *delivery) addUnawaited() {
	if !d.isDone && !d.isUnawaited {
		d.isUnawaited = true
		d.m.keys.use(d.key).unawaited.push(&d.keyLink, d)
	}
}

func (d *delivery) removeUnawaited() {
	if d.isUnawaited {
		d.keyLink.unlink()
		d.m.keys.touch(d.m.keys.of[d.key])
	}
}

// addOwed enters an owed release in the state of its key, if it goes on with an unawaited one.
func (d *delivery) addOwed() {
	if d.grant.release.isUnawaited {
		d.m.keys.use(d.key).owed.push(&d.keyLink, d)
	}
}

func (d *delivery) removeOwed() {
	if d.isOwed && d.keyLink.list != nil {
		d.keyLink.unlink()
		d.m.keys.touch(d.m.keys.of[d.key])
	}
}

// owesUnawaited reports whether an unawaited release of the key was undelivered for its 5 s, and still is.
func (s *keyState) owesUnawaited(now Time) bool {
	for d := range s.owed.all() {
		if now < d.grant.expires {
			return true
		}
	}
	return false
}

// ownReleases are the unawaited releases of its key that an acquire has found at its start.
type ownReleases struct {
	count     int
	only      *delivery // nil if there are several, as for a share
	refusedOn *Conn     // where the acquire was answered T
	cancel    *delivery // of its nonce, if a server may have granted that
	givenUp   int       // deliveries.givenUp at the start
}

func (own *ownReleases) find(a *acquire) {
	own.count = a.keyState.unawaited.len
	own.givenUp = a.m.deliveries.givenUp
	if a.keyState.owesUnawaited(a.m.now) {
		own.count++
	} else if own.count == 1 {
		own.only = a.keyState.unawaited.head.item
	}
}

// cameFirst reports whether the release certainly took effect before the acquire was refused. The R of a resumed
// lock waits for the record of its claim, so the acquire may have passed that one.
func (own *ownReleases) cameFirst() bool {
	d := own.only
	if d == nil || d.grant.isResumed() || !d.isDone {
		return false
	}
	wasAnswered := d.failure == nil || errors.Is(d.failure.Reason, ErrNotHeld)
	return wasAnswered && d.copies == 1 && d.lastConn == own.refusedOn
}

// areUndelivered reports whether a release of the key is still owed, or may have been given up. A release is given up when
// the count of its lease ends, but an outage extends the lease at the server.
func (own *ownReleases) areUndelivered(m *Machine, key string) bool {
	state := m.keys.of[key]
	isOwed := state != nil && state.owed.len > 0
	return isOwed || m.deliveries.givenUp != own.givenUp
}

func (a *acquire) mayHaveMetOwnLock(failure *Failure) bool {
	return a.own.count > 0 && failure.Reason == ErrTimeout
}

// secondTry waits for the releases that a first acquire has found, and for the cancel of its nonce.
type secondTry struct {
	m       *Machine
	call    *Call
	first   *acquire
	timeout *Failure // of first
	timer   timer
}

// trySecond makes call wait for the second try of an acquire that has timed out.
func (m *Machine) trySecond(call *Call, first *acquire, timeout *Failure) {
	s := &secondTry{m: m, call: call, first: first, timeout: timeout}
	call.operation = s
	m.soon(&s.timer, s)
}

// awaited returns a delivery that has yet to end, or nil.
func (s *secondTry) awaited() *delivery {
	state := s.m.keys.of[s.first.key]
	cancel := s.first.own.cancel
	switch {
	case state != nil && state.unawaited.len > 0 && state.unawaited.head.item.began <= s.first.began:
		return state.unawaited.head.item
	case cancel != nil && !cancel.isDone:
		return cancel
	}
	return nil
}

func (s *secondTry) onTimer() {
	if s.call == nil {
		return
	}
	d := s.awaited()
	if d != nil {
		d.secondTries = append(d.secondTries, s)
		return
	}
	m := s.m
	own := &s.first.own
	firstMayHold := own.cancel != nil && own.cancel.failure != nil && !m.isClosed()
	switch {
	case firstMayHold || own.areUndelivered(m, s.first.key):
		// The client itself may still be in the way, so the timeout says nothing about others.
		failure := s.failure(ErrTimeout)
		failure.Unserved = true
		failure.Addrs = m.Addrs()
		m.finish(s.call, failure)
	case own.cameFirst():
		m.finish(s.call, s.timeout)
	default:
		s.ask()
	}
}

func (s *secondTry) ask() {
	m := s.m
	second := m.delegate(s.call, func(second *Call) {
		if second.failure != nil && s.timeout.Outcome == MayHaveHappened {
			second.failure.Outcome = MayHaveHappened
		}
		s.call.Grant = second.Grant
		m.finish(s.call, second.failure)
	})
	options := s.first.Options
	options.endWait()
	a := m.newAcquire(second, s.first.key, &options, nil)
	if a != nil {
		a.own.count = 0 // there is no third try
		a.route()
	}
}

func (s *secondTry) abandon(call *Call, reason error) {
	s.call = nil
	s.m.finish(call, s.failure(reason))
}

func (s *secondTry) failure(reason error) *Failure {
	return &Failure{Op: "acquire", Key: s.first.key, Outcome: s.timeout.Outcome, Reason: reason}
}
