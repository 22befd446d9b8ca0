package locktable

import (
	"slices"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/protocol/invariants"
)

// Drop ends a session. Its waiters with a nonce are detached, the others leave the queue.
// It keeps its locks until their leases end.
func (s *Shard) Drop(now Time, session Session) {
	s.begin(now)
	if invariants.Enabled {
		defer s.check()
	}
	s.watchers.drop(session)
	// All requests leave the queues first, so that nothing below is granted to this
	// session. The field prev is unused then, and links them.
	var first, last *request
	for r := s.replyOrder.oldest(session); r != nil; r = s.replyOrder.oldest(session) {
		switch r.state {
		case queued:
			s.removeFromQueue(r)
		case held:
			s.heldRequests.remove(r.waitSlot)
		}
		s.removePending(r)
		if last == nil {
			first = r
		} else {
			last.prev = r
		}
		last = r
	}
	for r := first; r != nil; r = r.prev {
		if r.state == queued && r.id != nil {
			s.detach(r)
		}
	}
	for r := first; r != nil; {
		next, lock := r.prev, r.lock
		r.prev = nil
		if r.state == ended && r.kind == Granted && !r.repeat {
			// The client never got this grant. If its lease ran out meanwhile, it ends
			// as expired instead.
			s.expireOverdue(lock)
			s.undo(lock, r.token, session, r.place)
		}
		if r.state != detached {
			s.freeRequest(r)
		}
		s.grantNext(lock) // the session may have had the first waiter
		s.freeIfUnused(lock)
		r = next
	}
}

// EndSessions replies to every pending acquire and watch, in order of arrival. Grants stay. An active
// node also removes its detached waiters; a standby keeps its replicas.
func (s *Shard) EndSessions(now Time, kind Kind, code protocol.Code) {
	s.begin(now)
	if invariants.Enabled {
		defer s.check()
	}
	s.watchers.endAll(kind, code)
	all := s.heldByArrival()
	if !s.standby {
		for _, it := range s.waiters.items {
			all = append(all, it.v)
		}
		slices.SortFunc(all, byArrival)
	}
	for _, r := range all {
		lock := r.lock
		if id := r.id; r.state != held && id != nil {
			r.id = nil
			s.recordNonce(WaiterLeft, lock, s.nonceOf(id))
			s.removeRequestID(id)
		}
		if r.state == held {
			s.heldRequests.remove(r.waitSlot)
			s.endRequest(r, kind, code)
		} else {
			s.endWaiter(r, kind, code)
		}
		s.freeIfUnused(lock)
	}
}

// detach keeps a request in the queue whose connection is gone, until its own deadline or
// the end of the grace.
func (s *Shard) detach(r *request) {
	until := max(s.now+Time(s.cfg.ReattachGrace), s.reservation.placesUntil)
	r.session, r.tag = 0, 0
	r.state = detached
	s.queueOf(r.lock).detached++
	s.waiters.push(int64(min(r.place.until, until)), r.place.arrival, r)
}
