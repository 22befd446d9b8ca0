package locktable

import (
	"time"

	"github.com/stile-lock/stile/protocol"
)

// queue holds the waiters of one key, and its further holders.
//
// The first waiter with a connection could be granted the key only if that is reserved for an
// earlier replicated waiter, or the shard is frozen.
type queue struct {
	attached       heap[inQueue] // with a connection, by arrival
	replicas       heap[inQueue] // detached since before the last promotion, by arrival
	detached       int           // the number of waiters without a connection, replicas included
	pendingReplies int           // the number of requests without a reply
	others         []*grant      // the holders besides lockState.first, by token
	limit          uint16        // the smallest share of all holders; counts only while there are others
	isReserved     bool          // the key is in reservation.keys
}

// len returns the number of waiters, detached ones included.
func (q *queue) len() int { return q.attached.len() + q.detached }

// inQueue makes a heap store the slot of a request in queueSlot: each request is in two
// heaps.
type inQueue struct{ *request }

func (r inQueue) setSlot(i int32) { r.request.queueSlot = i }

func (s *Shard) queueOf(lock *lockState) *queue {
	if lock.queue != 0 {
		return s.queue(lock)
	}
	ref, q := s.queues.New()
	lock.queue = ref
	*q = s.queuePool.get()
	return *q
}

// enqueue makes the acquire wait for the key.
func (s *Shard) enqueue(lock *lockState, a *Acquire, t terms, p Place, id *requestID) {
	r := a.held
	if r == nil {
		r = s.addPending(lock, a.Session, a.Tag)
	}
	r.place = p
	s.setID(r, id)
	s.setTermsOfRequest(r, t)
	r.state = queued
	s.queueOf(lock).attached.push(int64(p.arrival), 0, inQueue{r})
	s.waiters.push(int64(p.until), p.arrival, r)
	if id != nil {
		s.recordWaiter(r)
	}
	if s.fits(lock, t.share) && s.reservedBefore(lock, p.arrival) {
		s.reserve(lock)
	}
}

func (s *Shard) removeFromQueue(r *request) {
	s.queue(r.lock).attached.remove(r.queueSlot)
	s.waiters.remove(r.waitSlot)
}

// grantNext grants the key to its first waiters with a connection, as many as fit beside the
// holders, unless the key is reserved for another one.
func (s *Shard) grantNext(lock *lockState) {
	for q := s.queue(lock); q != nil && q.attached.len() > 0 && !s.isLocked(lock); {
		if s.frozen {
			s.reserve(lock)
			return
		}
		r := q.attached.items[0].v.request
		if r.place.until <= s.now {
			s.timeOut(r)
			continue
		}
		if !s.fits(lock, r.share) {
			return
		}
		if s.reservedBefore(lock, r.place.arrival) {
			s.reserve(lock)
			return
		}
		id := r.id
		r.id = nil
		if r.token = s.grant(lock, r.session, &r.place, s.termsOfRequest(r), id); r.token == 0 {
			if id != nil {
				s.recordNonce(WaiterLeft, lock, s.nonceOf(id))
				s.removeRequestID(id)
			}
			s.endWaiter(r, Refused, protocol.CodeNoActive)
			continue
		}
		s.stats.grant(FromQueue, time.Duration(s.now-r.place.since))
		s.endWaiter(r, Granted, 0)
	}
}

// waitsBefore reports whether another waiter can be granted the key before this arrival.
func (s *Shard) waitsBefore(lock *lockState, arrival uint64) bool {
	q := s.queue(lock)
	return q != nil &&
		(q.attached.len() > 0 && q.attached.items[0].at < int64(arrival) || s.reservedBefore(lock, arrival))
}

// timeOut ends a waiter at its deadline. If only the grace of a detached waiter is over,
// and not its own wait, the client may still come back and wait again. The caller calls
// grantNext, as this may unblock the next waiter.
func (s *Shard) timeOut(r *request) {
	passed := r.place.until <= s.now
	if id := r.id; id != nil {
		r.id = nil
		if passed {
			s.finishRequestID(id, r.lock, true)
		} else {
			s.recordNonce(WaiterLeft, r.lock, s.nonceOf(id))
			s.removeRequestID(id)
		}
	}
	if r.state == queued {
		s.stats.TimedOut[AtLimit]++
	}
	s.endWaiter(r, TimedOut, 0)
}

// overdue reports whether Advance would time the waiter out now.
func (s *Shard) overdue(r *request) bool {
	return Time(s.waiters.items[r.waitSlot].at) <= s.now
}

// endWaiter removes a request from the queue. It replies to it, unless its connection is
// gone.
func (s *Shard) endWaiter(r *request, kind Kind, code protocol.Code) {
	if r.state == detached {
		s.removeDetached(r)
		s.freeRequest(r)
		return
	}
	s.removeFromQueue(r)
	s.endRequest(r, kind, code)
}

// removeDetached removes a detached request from the queue. The caller frees it.
func (s *Shard) removeDetached(r *request) {
	s.queue(r.lock).detached--
	s.waiters.remove(r.waitSlot)
	if r.replica {
		s.queue(r.lock).replicas.remove(r.queueSlot)
		r.replica = false
	}
}
