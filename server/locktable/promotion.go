package locktable

import (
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
	s.reservedUntil = s.now + Time(min(max(gap, ReserveFor), maxReserve))
	s.leaseExtension += Time(gap)
	s.term++
	until := s.now + Time(s.replicaGrace())
	s.replicasUntil = until
	for i := range s.waiters.items {
		it := &s.waiters.items[i]
		it.at = int64(min(it.v.place.until, until))
	}
	s.waiters.reorder()
	s.watchers.wakeAll() // the table may have been replaced
}

// replicaGrace is how long a replicated waiter stays queued without its client.
func (s *Shard) replicaGrace() time.Duration { return max(s.cfg.ReattachGrace, PlaceFor) }

// reservedBefore reports whether the free key is reserved for a replicated waiter that came
// before this arrival.
func (s *Shard) reservedBefore(lock *lockState, arrival uint64) bool {
	q := s.queue(lock)
	return q != nil && s.now < s.reservedUntil &&
		q.replicas.len() > 0 && q.replicas.items[0].at < int64(arrival)
}

// reserve lists a free key that has waiters, so that Advance grants it when the reservation
// ends.
func (s *Shard) reserve(lock *lockState) {
	if !lock.isReserved {
		lock.isReserved = true
		s.reservedKeys = append(s.reservedKeys, lock)
	}
}
