package machine

// search is an acquire's search for a server that serves (SPEC.md 13.7). Each round asks every live
// connection once.
type search struct {
	tried       connSet   // in this round; an endpoint's own connection stands for its further ones
	target      *endpoint // where a redirect leads
	rounds      int       // in which no server has served the call
	nextRoundAt Time
	// attemptsBefore is pool.attempts at the start of the round. An address whose last attempt ended before
	// that is still to be dialled for the call.
	attemptsBefore uint64

	unservedSince Time // the start of the call, or the loss of its place in the queue
	wasRefused    bool // since then, a server has said that it serves nobody
	hasWaited     bool // a server has kept one of its requests for longer than maxBackoff
	isCrowded     bool // it needs a further connection, and none could be opened
	// endsUnserved: nothing tells that a server has the call in its queue, or had it there at the limit.
	endsUnserved bool

	reasons []AddrError // what became of it at each address
}

func (s *search) clearRound(m *Machine) {
	s.tried.clear()
	s.target = nil
	s.nextRoundAt = Never
	s.attemptsBefore = m.pool.attempts
}

func (s *search) noteSent(n *Conn) {
	own := n.endpoint.home.conn
	if own != nil {
		s.tried.add(own)
	}
	s.target = nil
	s.isCrowded = false
}

// noteUnserved is for a request that has ended without a usable grant or a T. If it stood in the queue, the time for
// the search begins anew. So a call that has waited for an hour survives a failover like any other.
func (s *search) noteUnserved(r *request) {
	now := r.conn.m.now
	if now-r.sent > maxBackoff && !r.conn.isOverLimit {
		s.hasWaited = true
	}
	if now-r.sent > MaxHeld {
		s.unservedSince = now
		s.wasRefused = false
		s.rounds = 0
	}
}

// note keeps a reason for the error, and returns its entry.
func (s *search) note(e *endpoint, reason string) *AddrError {
	i := indexOfAddr(s.reasons, e.address.Text)
	if i < 0 {
		i = len(s.reasons)
		s.reasons = append(s.reasons, AddrError{})
	}
	s.reasons[i] = AddrError{Addr: e.address.Text, Reason: reason}
	return &s.reasons[i]
}

// noteLoss also keeps the error with which a server has closed the connection, such as limit (SPEC.md 11.5).
func (s *search) noteLoss(e *endpoint, reason error) {
	entry := s.note(e, reason.Error())
	if hasRefusal(reason) {
		entry.Err = reason
	}
}

// route finds the next thing to do for an acquire that waits for no answer. It asks a connection, waits, or fails.
func (a *acquire) route() {
	m := a.m
	isNew := a.state == acquireNew
	a.state = acquireNew
	if a.several != nil && !a.several.letsGoOn(a) {
		return
	}
	if a.returnToSilent() {
		m.order.letGoOn(a.younger())
		return
	}
	if a.awaitsLateAnswer() {
		a.awaitConnection()
		return
	}
	ahead, mayGo := a.requestAhead()
	if !mayGo {
		a.state = acquireBehind
		return
	}
	if ahead == nil && a.query == nil && a.followRelease() {
		return
	}

	var best choice
	target := a.search.target
	if target != nil && target.isUsable() {
		if !a.canUse(target.conn) {
			a.fail(a.unsupported())
			return
		}
		best = a.chooseAt(target)
	}
	isRedirected := best.isMade()
	if !isRedirected {
		best = a.chooseInRotation()
	}

	switch {
	case ahead != nil && a.keepOrder(ahead, best.conn, isNew || isRedirected):
	case best.conn != nil:
		if !isRedirected && a.query == nil {
			m.pool.giveTurn(best.conn)
		}
		a.send(best.conn)
	case best.full != nil:
		a.awaitRoom()
		m.pool.openFurther(best.full)
	default:
		a.search.target = nil
		a.endRound()
	}
}

// fit says how well a connection suits an acquire. The greatest wins.
type fit uint8

const (
	fitNot      fit = iota // it is not usable, is full, or lacks a profile
	fitClash               // the nonce has to be given up there
	fitHeldBack            // an older acquire with a later limit may hold the answer back (SPEC.md 13.6)
	fitWell
)

func (a *acquire) fit(n *Conn) fit {
	if !n.isUsable() || !n.pending.hasRoom() || !a.canUse(n) {
		return fitNot
	}
	q := a.keyState.acquiresOn(n)
	switch {
	case q == nil || a.query != nil:
		return fitWell
	case a.clashes(q) && len(a.silent) > 0:
		return fitNot // a silent server may still grant the nonce, so it can't be given up (SPEC.md 13.10)
	case a.clashes(q):
		return fitClash
	case q.lastDeadline > a.deadline:
		return fitHeldBack
	}
	return fitWell
}

// choice is a connection for an acquire, or else an endpoint that needs a further one for it.
type choice struct {
	conn *Conn
	fit  fit
	full *endpoint
}

func (c choice) isMade() bool { return c.conn != nil || c.full != nil }

// chooseAt chooses among an endpoint's own and its further connections.
func (a *acquire) chooseAt(e *endpoint) choice {
	own := e.conn
	if !own.isUsable() || a.search.tried.has(own) || !a.canUse(own) {
		return choice{}
	}
	best := choice{conn: own, fit: a.fit(own)}
	for _, further := range a.m.pool.further {
		if best.fit == fitWell {
			break
		}
		fit := a.fit(further.conn)
		if fit > best.fit && further.home == e {
			best = choice{conn: further.conn, fit: fit}
		}
	}
	switch {
	case best.fit != fitNot:
		return best
	case own.pending.hasRoom():
		return choice{}
	}
	return choice{full: e}
}

// chooseInRotation chooses the first of the connections that fit best. Spares serve when nothing else is left.
func (a *acquire) chooseInRotation() choice {
	best := a.chooseAmong(false)
	if best.isMade() {
		return best
	}
	return a.chooseAmong(true)
}

func (a *acquire) chooseAmong(spares bool) choice {
	var best choice
	for e := range a.m.pool.rotation() {
		if e.isSpare != spares {
			continue
		}
		here := a.chooseAt(e)
		if here.fit > best.fit || !best.isMade() {
			best = here
		}
		if best.fit == fitWell {
			break
		}
	}
	return best
}

// endRound is for an acquire that has asked every live connection in vain. While there is one, all are asked
// again after a pause. Otherwise the call fails as soon as every address was dialled in vain, unless it awaits a restart.
func (a *acquire) endRound() {
	m := a.m
	s := &a.search
	m.pool.askedInVain()
	found := a.survey()
	if found.isConnected && !found.isDialling && !found.hasProfiles {
		a.fail(a.unsupported())
		return
	}
	pause := backoff(s.rounds)
	if found.isConnected && found.isDialling {
		pause = maxBackoff // the new connection may be the one that is needed
	}
	if s.nextRoundAt > m.now+pause {
		hasOwnLimit := a.Redials && a.Wait < 0 && m.now < a.began+a.SearchFor
		// Behind one address, a call that has waited may lose several connections in a row.
		redials := m.settings.RetriesUnreachable || hasOwnLimit || (s.hasWaited && found.wasReached) || a.awaitsRestart()
		retries := found.isConnected || (redials && !found.isDialling && !m.pool.refusesSecret() && !m.pool.needsTLS())
		hasTime := hasOwnLimit || m.now+pause-s.unservedSince <= m.settings.RetryFor
		switch {
		case retries && hasTime:
			s.nextRoundAt = m.now + pause
			a.schedule()
		case found.isDialling:
		case found.isConnected && !s.isCrowded:
			a.fail(ErrNoActive)
			return
		default:
			a.fail(ErrNoConnection)
			return
		}
	}
	a.awaitConnection()
}

// awaitsRestart reports whether the call goes on by default, although no server can be reached (SPEC.md 13.7).
func (a *acquire) awaitsRestart() bool {
	queues := a.Wait >= 0 && a.query == nil && !a.IsInternal
	return queues && a.m.AwaitsRestart()
}

// AwaitsRestart reports whether the calls that queue now go on by default, although no server can be reached.
func (m *Machine) AwaitsRestart() bool {
	return !m.settings.RetriesUnreachable && m.pool.mayBeRestarting()
}

// isHeldUpByRestart reports whether the call does not queue, and would have failed already, were it not behind a call
// that awaits a restart (SPEC.md 13.7 and 13.17).
func (a *acquire) isHeldUpByRestart() bool {
	failsAtOnce := a.Wait < 0 && !a.Redials
	return failsAtOnce && a.state == acquireBehind && a.m.AwaitsRestart() && a.m.pool.isUnreachable()
}

func (a *acquire) awaitConnection() {
	a.state = acquireAwaitsConnection
	a.m.acquires.awaitingConnection.push(&a.waitLink, a)
}

// survey is what the endpoints can do for an acquire.
type survey struct {
	isConnected bool // a connection is live
	hasProfiles bool // and has the profiles that the call needs
	isDialling  bool // a dial is under way that may help
	wasReached  bool // a dial has succeeded in this round, and its connection was lost again
}

// survey also dials the addresses that are down, and were not dialled in this round.
func (a *acquire) survey() survey {
	var found survey
	for _, e := range a.m.pool.endpoints {
		switch {
		case e.isLive():
			found.isConnected = true
			found.hasProfiles = found.hasProfiles || a.canUse(e.conn)
		case e.lastAttempt <= a.search.attemptsBefore:
			e.demand()
			found.isDialling = true
		case e.failures == 0:
			found.wasReached = true
		}
	}
	return found
}

func (a *acquire) beginNextRound() {
	a.search.clearRound(a.m)
	a.search.rounds++
	if a.state == acquireAwaitsConnection {
		a.waitLink.unlink()
		a.route()
	}
}

// offerConnections lets every acquire that waits for a connection go on, oldest first. It is called when a dial
// has ended, and when a connection has become usable or is lost.
func (m *Machine) offerConnections() {
	waiting := &m.acquires.awaitingConnection
	// One that has to wait again goes to the end of the list.
	for left := waiting.len; left > 0 && waiting.len > 0; left-- {
		waiting.pop().route()
	}
}

// canUse reports whether the server has the profiles that the call needs.
func (a *acquire) canUse(n *Conn) bool {
	return (a.Share == 0 || n.speaks(profileShare)) && (!a.needsValue() || n.speaks(profileValue))
}

func (a *acquire) needsValue() bool { return a.Value != "" || a.query != nil }

func (a *acquire) unsupported() error {
	if a.needsValue() {
		return errNoValues
	}
	return errNoShares
}
