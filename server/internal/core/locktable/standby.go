package locktable

import (
	"slices"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/protocol/invariants"
)

// Follow makes the shard a standby. Waiters with a nonce stay in the queue as replicas. The
// requests of connected clients are held: they only time out, until [Shard.EndSessions] or
// [Shard.Serve] ends the hold.
//
// New requests are held at their connection. These can't be, as they were read long ago; and
// refusing them would fail every waiter at a handoff, which is to redirect them.
func (s *Shard) Follow(now Time) {
	s.begin(now)
	s.pendingMerge.discard() // of a merge that was given up
	if s.standby {
		return
	}
	if invariants.Enabled {
		defer s.check()
	}
	s.standby, s.standbySince = true, s.now
	clear(s.keepers) // this node sees no more keeps
	s.cancelReservation()
	waits := s.waiters.items
	s.waiters = heap[*request]{}
	for _, it := range waits {
		r := it.v
		if r.state == detached {
			s.waiters.push(int64(r.place.until), r.place.arrival, r)
			if !r.replica {
				r.replica = true
				s.queue(r.lock).replicas.push(int64(r.place.arrival), 0, inQueue{r})
			}
			continue
		}
		s.queue(r.lock).attached.remove(r.queueSlot)
		if id := r.id; id != nil {
			s.addReplica(r.lock, r.place, s.termsOfRequest(r), id)
			r.id = s.newUnindexedID(new(s.nonceOf(id)))
		}
		r.state = held
		s.heldRequests.push(int64(r.place.until), r.place.arrival, r)
	}
}

// FailUnsentGrants refuses with no-active all grants whose replies were not sent yet. It is
// called after Follow if another node became active without these grants. Clients with a
// nonce can ask there.
func (s *Shard) FailUnsentGrants(now Time) {
	s.begin(now)
	for r := range s.replyOrder.all() {
		if r.state == ended && r.kind == Granted {
			r.kind, r.code = Refused, protocol.CodeNoActive
			r.token = 0
		}
	}
}

func (s *Shard) Standby() bool { return s.standby }

// Freeze makes the shard stand still while the active role moves to another node: no lease
// ends and no key is granted. Connections may still drop; grants that they never got are
// undone, so that the next active node does not have them.
//
// While the shard is frozen, the other methods that change the table must not be called.
func (s *Shard) Freeze(frozen bool) { s.frozen = frozen }

// HeldRequests returns the number of requests held since Follow.
func (s *Shard) HeldRequests() int { return s.heldRequests.len() }

// Serve processes the held requests in order of arrival, as this node is active again. They
// keep their deadlines.
func (s *Shard) Serve(now Time) {
	s.begin(now)
	s.mustServe()
	if invariants.Enabled {
		defer s.check()
	}
	for _, r := range s.heldByArrival() {
		if r.place.until <= s.now {
			s.timeOutHeld(r)
			continue
		}
		lock := r.lock
		s.heldRequests.remove(r.waitSlot)
		s.expireOverdue(lock)
		a := Acquire{Session: r.session, Tag: r.tag, Key: s.key(lock), Lease: r.place.lease, Nonce: s.nonceOf(r.id), held: r}
		if r.id != nil {
			s.freeRequestID(r.id)
			r.id = nil
		}
		s.acquire(lock, &a, s.nameOf(&a), s.termsOfRequest(r), r.place, Refusals{})
		s.freeIfUnused(lock)
	}
}

func (s *Shard) heldByArrival() []*request {
	all := make([]*request, 0, s.heldRequests.len())
	for _, it := range s.heldRequests.items {
		all = append(all, it.v)
	}
	slices.SortFunc(all, byArrival)
	return all
}

func byArrival(a, b *request) int { return int(int64(a.place.arrival) - int64(b.place.arrival)) }

func (s *Shard) timeOutHeld(r *request) {
	lock := r.lock
	s.heldRequests.remove(r.waitSlot)
	s.stats.TimedOut[AtLimit]++
	s.endRequest(r, TimedOut, 0)
	s.freeIfUnused(lock)
}
