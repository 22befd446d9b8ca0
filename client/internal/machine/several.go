package machine

import (
	"errors"
	"slices"
	"time"
)

// errNotTried ends a try that no server has served. Its key is then acquired in the usual way.
var errNotTried = errors.New("no server has served the try")

// several is a call for several keys (SPEC.md 13.21).
//
// It waits for one key after the other, ascending by their bytes, and holds no later key while it waits. With
// that order in all languages, two such calls can't deadlock. So that free keys take one round trip, it first
// tries them all in one write, without queueing.
type several struct {
	m        *Machine
	call     *Call
	keys     []string
	options  Options
	renews   bool // after the call, too
	deadline Time

	held    []*Grant // of the first keys
	hasLoss bool     // one of them has ended
	tries   []Call   // one for each key, while they count
	kept    int      // so many tries have not been given back
	current *Call    // what it waits for: the next key or, after a failure, the release of all
	failure *Failure
	timer   timer
}

// AcquireAll finishes with the [Result.Grants] of all keys, or fails and releases them. The keys ascend, and differ.
func (m *Machine) AcquireAll(call *Call, keys []string, options *Options) {
	s := &several{m: m, call: call, keys: keys, options: *options, renews: options.Renews, deadline: m.now + options.Wait}
	s.options.Renews = false // a try that is given back needs no renewal
	s.held = make([]*Grant, 0, len(keys))
	call.operation = s
	n := s.connForTries()
	if n == nil {
		m.Acquire(s.newCurrent(), keys[0], &s.options)
		return
	}
	s.sendTries(n)
}

func (s *several) wake() { s.m.soon(&s.timer, s) }

func (s *several) newCurrent() *Call {
	s.current = &Call{Waiter: s.call.Waiter, then: s.wake}
	return s.current
}

// connForTries returns the connection of the keys' unanswered releases, or else the next in the rotation. It
// returns nil if the tries can't go out together and keep the order of the client's calls.
func (s *several) connForTries() *Conn {
	m := s.m
	if len(s.keys) < 2 || m.isClosed() || m.acquires.all.len+len(s.keys) > maxCalls {
		return nil
	}
	var released *Conn
	for _, key := range s.keys {
		state := m.keys.of[key]
		if state == nil {
			continue
		}
		if state.calls.len > 0 {
			return nil
		}
		for r := followable(state.releases.tail); r != nil; r = followable(r.keyLink.prev) {
			if r.conn != released && (released != nil || !s.suits(r.conn)) {
				return nil
			}
			released = r.conn
		}
	}
	if released != nil {
		return released
	}
	for e := range m.pool.rotation() {
		if !e.isSpare && s.suits(e.conn) {
			m.pool.giveTurn(e.conn)
			return e.conn
		}
	}
	return nil
}

func (s *several) suits(n *Conn) bool {
	like := acquire{Options: s.options}
	if !n.isUsable() || !n.speaks(profileResume) || !like.canUse(n) || n.Pending()+len(s.keys) > maxWaiting {
		return false
	}
	return !slices.ContainsFunc(s.keys, func(key string) bool { return s.m.keys.of[key].acquiresOn(n) != nil })
}

func (s *several) sendTries(n *Conn) {
	s.tries = make([]Call, len(s.keys))
	s.kept = len(s.keys)
	s.current = &s.tries[0]
	acquires := make([]acquire, len(s.keys))
	wake := s.wake
	for i, key := range s.keys {
		try := &s.tries[i]
		try.then = wake
		try.Waiter = s.call.Waiter
		try.acquire = &acquires[i]
		a := s.m.newAcquire(try, key, &s.options, nil)
		a.several = s
		a.send(n)
	}
}

func (s *several) isFirst(a *acquire) bool { return a.key == s.keys[0] }

// letsGoOn is asked by a try that has to be sent again. If all keys before it are granted, it goes on as an
// ordinary acquire, with the nonce of a lost request, which may have been granted. Otherwise it ends.
func (s *several) letsGoOn(a *acquire) bool {
	i, _ := slices.BinarySearch(s.keys, a.key)
	for before := range i {
		if s.tries[before].Grant == nil {
			a.fail(errNotTried)
			return false
		}
	}
	s.keepOnly(i + 1)
	a.several = nil
	return true
}

// keepOnly releases or cancels all tries but the first ones.
func (s *several) keepOnly(count int) {
	end := s.kept
	s.kept = min(count, end)
	for i := count; i < end; i++ {
		try := &s.tries[i]
		s.m.Abandon(try, errNotTried)
		if try.Grant != nil && !s.m.IsDisconnected() {
			try.Grant.giveBack()
		}
	}
}

func (s *several) onTimer() {
	for s.call != nil {
		if s.hasLoss && s.failure == nil {
			s.m.Abandon(s.current, ErrLeaseLost)
		}
		if !s.current.isFinished() {
			return
		}
		s.advance()
	}
}

// advance goes on from the current call, which has finished.
func (s *several) advance() {
	ended := s.current
	switch {
	case s.failure != nil:
		s.call.IsLate = ended.IsLate
		s.finish()
	case ended.failure != nil:
		s.keyFailed(ended)
	default:
		ended.Grant.several = s
		s.hasLoss = s.hasLoss || ended.Grant.cause != nil
		s.held = append(s.held, ended.Grant)
		s.m.StartRenewal(ended.Grant)
		s.goToNextKey()
	}
}

func (s *several) goToNextKey() {
	next := len(s.held)
	switch {
	case next == len(s.keys):
		s.conclude(nil)
	case next < s.kept:
		s.current = &s.tries[next]
	default:
		s.acquireNext()
	}
}

func (s *several) keyFailed(ended *Call) {
	index := len(s.held)
	isTry := index < s.kept && ended.acquire.several != nil
	s.keepOnly(index)
	reason := ended.failure.Reason
	switch {
	case isTry && ended.acquire.mayHaveMetOwnLock(ended.failure):
		s.m.trySecond(s.newCurrent(), ended.acquire, ended.failure)
	case isTry && (reason == errNotTried || hasRefusal(reason)):
		s.acquireNext()
	default:
		s.conclude(ended.failure)
	}
}

// acquireNext waits for the next key, with what is left of the caller's wait.
func (s *several) acquireNext() {
	if s.hasLoss {
		s.conclude(nil)
		return
	}
	if s.options.Wait > 0 {
		s.options.Wait = max(s.deadline-s.m.now, 0)
		if s.options.Wait < time.Millisecond {
			s.options.endWait()
		}
	}
	s.m.Acquire(s.newCurrent(), s.keys[len(s.held)], &s.options)
}

// conclude hands out all keys or none. The caller counts on all of them together, so the loss of one fails the
// call, and a call that fails must leave none behind.
func (s *several) conclude(failure *Failure) {
	m := s.m
	for _, g := range s.held {
		g.several = nil
		g.check()
		if g.cause != nil {
			failure = &Failure{Op: "acquire", Key: g.key, Outcome: MayHaveHappened, Reason: g.cause, LostLease: g.lostLease(g.cause)}
		}
	}
	if failure != nil {
		s.failure = failure
		m.ReleaseAll(s.newCurrent(), s.held, false) // what can't be delivered stays owed
		return
	}
	for _, g := range s.held {
		if !s.renews {
			m.StopRenewal(g)
			m.Watch(g)
		}
	}
	s.call.Grants = s.held
	s.finish()
}

func (s *several) finish() {
	call := s.call
	s.call = nil
	s.m.timers.stop(&s.timer)
	s.m.finish(call, s.failure)
}

func (s *several) abandon(_ *Call, reason error) {
	for s.call != nil {
		s.m.Abandon(s.current, reason)
		s.advance()
	}
}
