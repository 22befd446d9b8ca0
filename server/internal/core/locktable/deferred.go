package locktable

import (
	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/protocol/invariants"
)

// refuseAtLimit defers the acquire if its refusal would wait behind an older reply. By the time that refusal arrived, the
// limit might be long gone, and the client would have waited without a place in the queue. A request that Serve
// repeats has no caller who could ask again.
func (s *Shard) refuseAtLimit(lock *lockState, a *Acquire, code protocol.Code, p Place) {
	a.deferred = a.held == nil && lock.queue != 0 && s.replyOrder.youngest(a.Session, lock) != nil
	if !a.deferred {
		s.reply(lock, a, Refused, code, 0, false, p)
	}
}

// Answer replies to an acquire that the table has not processed, in the order of the requests. It does
// nothing else. Of the request it reads the session, the tag, the key and the owner. The kind is not Granted.
func (s *Shard) Answer(now Time, a *Acquire, kind Kind, code protocol.Code) {
	s.begin(now)
	if invariants.Enabled {
		defer s.check()
	}
	lock := s.peekOrCreate(a.Key)
	if kind == TimedOut {
		s.stats.TimedOut[AtLimit]++
	}
	s.reply(lock, a, kind, code, 0, false, Place{})
	s.freeIfUnused(lock)
}

// HoldsBack reports whether the reply to the session's last acquire of the key is known, and waits for an older one.
func (s *Shard) HoldsBack(session Session, key []byte) bool {
	lock := s.peek(key)
	if lock == nil {
		return false
	}
	r := s.replyOrder.youngest(session, lock)
	return r != nil && r.state == ended
}

// RefuseWaiters refuses the session's waiting acquires of the key, so that all replies behind them are sent.
// It may follow an acquire of that key directly, and then adds to the effects and changes of that call.
func (s *Shard) RefuseWaiters(now Time, session Session, key []byte, code protocol.Code) {
	s.now = max(s.now, now)
	if invariants.Enabled {
		defer s.check()
	}
	lock := s.peek(key)
	if lock == nil {
		return
	}
	// The oldest comes last, because its end frees the others.
	for r := s.replyOrder.youngest(session, lock); r != nil; {
		older := r.older
		if r.state == queued {
			s.refuseWaiter(r, Refused, code)
		}
		r = older
	}
	s.grantNext(lock)
	s.freeIfUnused(lock)
}

// refuseWaiter ends a queued request, and forgets its nonce (SPEC.md 9.2). The caller calls grantNext.
func (s *Shard) refuseWaiter(r *request, kind Kind, code protocol.Code) {
	id := r.id
	if id != nil {
		r.id = nil
		s.recordNonce(WaiterLeft, r.lock, s.nonceOf(id))
		s.removeRequestID(id)
	}
	s.endWaiter(r, kind, code)
}
