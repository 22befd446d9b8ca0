package locktable

import (
	"math"
	"time"

	"github.com/stile-lock/stile/protocol/invariants"
)

const (
	// After a promotion, no lease ends and no replicated waiter is passed over for
	// ReserveFor. Clients need this time to find the new active node.
	ReserveFor = 250 * time.Millisecond

	// maxReserve limits how much longer that lasts after a silent failure. A standby may
	// take over after 0.75 s, and a client asks elsewhere after up to 1.2 s (SPEC.md 13.10).
	maxReserve = 750 * time.Millisecond

	// PlaceFor is how long a waiter from another node at least stays queued without its
	// client, which may need that long to notice that the other node is gone.
	PlaceFor = 3 * time.Second
)

// Promote makes a standby serve. It extends all leases by `gap`, the time in which no
// client could renew one, at the same cost for any number of leases. Waits are not
// extended.
//
// For as long as the gap, between [ReserveFor] and 750 ms, no lease ends, and a free key is
// only granted to its first replicated waiter. After that, replicated waiters are passed
// over like other detached ones.
func (s *Shard) Promote(now Time, gap time.Duration) {
	s.begin(now)
	if !s.standby {
		if invariants.Enabled {
			panic("locktable: Promote was called on a shard that serves")
		}
		return
	}
	if invariants.Enabled {
		defer s.check()
	}
	s.standby = false
	s.reservation.begin(s.now, gap, max(s.cfg.ReattachGrace, PlaceFor))
	s.leaseExtension += Time(gap)
	s.term++
	for i := range s.waiters.items {
		it := &s.waiters.items[i]
		it.at = int64(min(it.v.place.until, s.reservation.placesUntil))
	}
	s.waiters.reorder()
	s.watchers.wakeAll() // the table may have been replaced
}

// reservation protects the clients of the previous active node while they look for this one (SPEC.md 12.4). A
// holder could not renew its lease meanwhile, and a waiter could not claim its place. So for a short time no
// lease ends, and a free key waits for its first replicated waiter.
type reservation struct {
	until       Time
	placesUntil Time // detached waiters stay queued at least until then

	// keys are the free keys with waiters, which Advance grants when the reservation is over or the shard
	// thaws. An entry counts only while the key has a queue whose isReserved is set.
	keys []*lockState
}

func noReservation() reservation {
	return reservation{until: math.MinInt64, placesUntil: math.MinInt64}
}

// begin starts the reservation. gap is how long no node was active, and grace how long a replicated
// waiter stays queued without its client.
func (r *reservation) begin(now Time, gap, grace time.Duration) {
	r.until = now + Time(min(max(gap, ReserveFor), maxReserve))
	r.placesUntil = now + Time(grace)
}

// cancelReservation ends the reservation without a grant, as the shard becomes a standby.
func (s *Shard) cancelReservation() {
	for _, lock := range s.reservation.keys {
		s.unreserve(lock)
	}
	s.reservation = noReservation()
}

func (r *reservation) lasts(now Time) bool { return now < r.until }

// reserve lists a free key that has waiters.
func (s *Shard) reserve(lock *lockState) {
	if q := s.queue(lock); !q.isReserved {
		q.isReserved = true
		s.reservation.keys = append(s.reservation.keys, lock)
	}
}

// unreserve makes the entries of a key in the list void. It reports whether they counted until now.
func (s *Shard) unreserve(lock *lockState) bool {
	q := s.queue(lock)
	if q == nil || !q.isReserved {
		return false
	}
	q.isReserved = false
	return true
}

func (r *reservation) hasKeys() bool { return len(r.keys) > 0 }

// takeKey removes the first key from the list.
func (r *reservation) takeKey() *lockState {
	lock := r.keys[0]
	r.keys = r.keys[1:]
	if len(r.keys) == 0 {
		r.keys = nil
	}
	return lock
}

// reservedBefore reports whether the free key is reserved for a replicated waiter that came
// before this arrival.
func (s *Shard) reservedBefore(lock *lockState, arrival uint64) bool {
	q := s.queue(lock)
	return q != nil && s.reservation.lasts(s.now) &&
		q.replicas.len() > 0 && q.replicas.items[0].at < int64(arrival)
}
