package locktable

import (
	"fmt"
	"math"

	"github.com/stile-lock/stile/server/internal/core/slab"
)

// check panics if an invariant does not hold. Test builds call it after every change. As it
// reads the whole shard, it skips calls in proportion to the size of that.
func (s *Shard) check() {
	size := s.waiters.len() + s.leases.len() + s.requestIDs.Len() + s.finished.span() + s.replyOrder.byKey.Len() + s.Watching()
	if s.callsUnchecked++; size > 64 && s.callsUnchecked < size {
		return
	}
	s.callsUnchecked = 0
	keys, grants, attached, detachedN, pending, ids := 0, 0, 0, 0, 0, 0
	for _, err := range []error{s.keys.Check(), s.requestIDs.Check(), s.replyOrder.byKey.Check()} {
		if err != nil {
			s.broken("%v", err)
		}
	}
	s.finished.check(s)
	s.checkExtras()
	s.checkStore()
	for lock := range s.locks.All() {
		if lock.hash != s.hash(s.key(lock)) || s.lookup(s.key(lock), lock.hash) != lock {
			s.broken("key %q has a wrong hash", s.key(lock))
		}
		if lock.first.token == 0 && lock.queue == 0 {
			s.broken("key %q is unused but was not freed", s.key(lock))
		}
		holders, least := 0, uint16(math.MaxUint16)
		for g := range s.grants(lock) {
			holders, least = holders+1, min(least, s.shareOf(g))
			if it := s.leases.at(int(g.leaseSlot)); s.grantAt(it.grant) != g || s.lockOf(g) != lock {
				s.broken("the lease of %q is in another slot of the heap", s.key(lock))
			}
			if id := s.idOf(g); id != nil && (s.grantOf(id) != g || s.requestOf(id) != nil || s.findRequestID(s.fingerprintOfID(id, lock)) != id) {
				s.broken("the request id of a holder of %q is not indexed", s.key(lock))
			}
			if s.idOf(g) != nil {
				ids++
			}
			if s.holderWith(lock, g.token) != g {
				s.broken("the holder of %q with token %d is not found", s.key(lock), g.token)
			}
		}
		if holders == 0 {
			least = 0
		}
		if holders > int(max(1, least)) || s.limit(lock) != least || s.holderCount(lock) != holders {
			s.broken("key %q has %d holders, and %d are allowed", s.key(lock), holders, least)
		}
		keys, grants = keys+min(1, holders), grants+holders
		if lock.first.token == 0 && lock.first.id != 0 {
			s.broken("key %q has no first holder but its request id", s.key(lock))
		}
		if q := s.queue(lock); q != nil {
			if s.standby && (q.attached.len() > 0 || q.replicas.len() != q.detached) {
				s.broken("a waiter for %q is not a replica", s.key(lock))
			}
			for i, it := range q.replicas.items {
				if r := it.v; int(r.queueSlot) != i || r.lock != lock || r.state != detached || !r.replica || it.at != int64(r.place.arrival) {
					s.broken("replica %d of %q is wrong", i, s.key(lock))
				}
			}
			if q.attached.len() > 0 && s.fits(lock, q.attached.items[0].v.share) {
				if !q.isReserved {
					s.broken("key %q is not granted to its first waiter", s.key(lock))
				}
				if s.reservation.lasts(s.now) && !s.reservedBefore(lock, uint64(q.attached.items[0].at)) {
					s.broken("key %q is neither granted nor reserved for an earlier waiter", s.key(lock))
				}
			}
			if q.attached.len()+q.detached+q.pendingReplies+len(q.others) == 0 {
				s.broken("key %q has an empty queue", s.key(lock))
			}
			attached, detachedN, pending = attached+q.attached.len(), detachedN+q.detached, pending+q.pendingReplies
			for i, it := range q.attached.items {
				if r := it.v; int(r.queueSlot) != i || r.lock != lock || r.state != queued || it.at != int64(r.place.arrival) {
					s.broken("waiter %d of %q is wrong", i, s.key(lock))
				}
			}
		}
	}
	if keys != s.Held() {
		s.broken("%d keys are held, but %d are counted", keys, s.Held())
	}
	if grants != s.leases.len() {
		s.broken("there are %d grants, but %d leases", grants, s.leases.len())
	}
	if attached+detachedN != s.waiters.len() {
		s.broken("%d requests are queued and %d detached, but the heap has %d waiters", attached, detachedN, s.waiters.len())
	}
	for i, it := range s.waiters.items {
		r := it.v
		if int(r.waitSlot) != i || r.state != queued && r.state != detached {
			s.broken("slot %d of the waiters is wrong", i)
		}
		if id := r.id; id != nil && (s.requestOf(id) != r || s.grantOf(id) != nil || s.findRequestID(s.fingerprintOfID(id, r.lock)) != id) {
			s.broken("the request id of a waiter for %q is not indexed", s.key(r.lock))
		}
		if r.id != nil {
			ids++
		}
	}
	if !s.leases.ordered() || !s.waiters.ordered() || !s.heldRequests.ordered() {
		s.broken("a heap is not in order")
	}
	for i, it := range s.heldRequests.items {
		if r := it.v; int(r.waitSlot) != i || r.state != held {
			s.broken("slot %d of the held requests is wrong", i)
		}
	}
	if s.standby && s.reservation.hasKeys() {
		s.broken("a standby has reserved keys")
	}
	listed := make(map[*lockState]bool, len(s.reservation.keys))
	for _, lock := range s.reservation.keys {
		listed[lock] = true
	}
	for lock := range s.locks.All() {
		if q := s.queue(lock); q != nil && q.isReserved && !listed[lock] {
			s.broken("key %q is reserved but not listed", s.key(lock))
		}
	}
	unreplied, orders := 0, 0
	for session, first := range s.replyOrder.bySession {
		for r := first; ; r = r.next {
			unreplied++
			if r.session != session || r.state == detached {
				s.broken("a request for %q belongs to another session", s.key(r.lock))
			}
			if r.younger == nil {
				orders++
				if s.replyOrder.youngest(r.session, r.lock) != r {
					s.broken("the newest request for %q is not in the reply order", s.key(r.lock))
				}
			}
			if id := r.id; r.state != queued && id != nil && (s.requestOf(id) != nil || s.grantOf(id) != nil) {
				s.broken("the id of a request for %q that does not wait is indexed", s.key(r.lock))
			}
			if r.older == nil && r.state == ended {
				s.broken("a reply for %q is due but was not sent", s.key(r.lock))
			}
			if r.older != nil && r.older.younger != r {
				s.broken("the requests for %q are not linked both ways", s.key(r.lock))
			}
			if r.next == first {
				break
			}
		}
	}
	if unreplied != pending {
		s.broken("sessions have %d pending requests, queues %d", unreplied, pending)
	}
	if orders != s.replyOrder.byKey.Len() {
		s.broken("there are %d reply orders, want %d", s.replyOrder.byKey.Len(), orders)
	}
	if ids != s.requestIDs.Len() {
		s.broken("%d request ids are in use, but %d are indexed", ids, s.requestIDs.Len())
	}
	for number := s.finished.first; number < s.finished.next; number++ {
		if v := s.finished.at(number); !v.forgotten && s.findRequestID(v.fp) != nil {
			s.broken("a request id is both finished and live")
		}
	}
}

// checkStore checks that the store has no record that nothing refers to.
func (s *Shard) checkStore() {
	queues, furtherGrants, extras, waitersWithID, unindexed, usesOfExtras := 0, 0, 0, 0, 0, 0
	for e := range s.extras.All() {
		usesOfExtras += int(e.uses)
	}
	owners := map[slab.Ref]bool{0: true}
	for lock := range s.locks.All() {
		if q := s.queue(lock); q != nil {
			queues, furtherGrants = queues+1, furtherGrants+len(q.others)
		}
	}
	for g := range s.allGrants() {
		owners[s.ownerRef(g)] = true
		if g.flags&hasExtras != 0 {
			extras++
		}
	}
	for _, it := range s.waiters.items {
		if it.v.id != nil {
			waitersWithID++
		}
	}
	for _, it := range s.heldRequests.items {
		if it.v.id != nil {
			unindexed++
		}
	}
	for _, first := range s.replyOrder.bySession {
		for r := first; ; r = r.next {
			if s.locks.At(r.lock.ref()) != r.lock {
				s.broken("a request of session %d has a key of another store", r.session)
			}
			if r.state == ended && r.id != nil {
				unindexed++
			}
			if r.next == first {
				break
			}
		}
	}
	got := [...]int{s.locks.Len(), s.keyTexts.Len(), s.queues.Len(), s.furtherGrants.Len(), usesOfExtras, s.owners.Len(), s.waitersWithID.Len(), s.ids.Len()}
	want := [...]int{s.keys.Len(), s.keys.Len(), queues, furtherGrants, extras, len(owners) - 1, waitersWithID, s.requestIDs.Len() + unindexed}
	if got != want {
		s.broken("the slabs have %v records, but %v are in use", got, want)
	}
}

// checkExtras checks values, accounts and watchers.
func (s *Shard) checkExtras() {
	for r := range s.requestValues {
		if !r.hasValue || r.lock == nil {
			s.broken("the value of an ended request was kept")
		}
	}
	use := make([]Use, len(s.usage.byAccount))
	add := func(o *Owner, held, waiting int) {
		if o != nil && o.Number != 0 {
			use[o.Number].Held, use[o.Number].Waiting = use[o.Number].Held+held, use[o.Number].Waiting+waiting
		}
	}
	for g := range s.allGrants() {
		add(s.ownerOfGrant(g), 1, 0)
	}
	for _, it := range s.waiters.items {
		if it.v.state == detached {
			add(it.v.owner, 0, 1)
		}
	}
	for _, first := range s.replyOrder.bySession {
		for r := first; ; r = r.next {
			if add(r.owner, 0, 1); r.next == first {
				break
			}
		}
	}
	for _, it := range s.watchers.deadlines.items {
		add(it.v.owner, 0, 1)
	}
	for account, u := range use {
		if got := s.usage.byAccount[account]; got.Held != u.Held || got.Waiting != u.Waiting {
			s.broken("account %d holds %d keys and waits for %d, but %+v is counted", account, u.Held, u.Waiting, got)
		}
	}
	listed, ofSessions := 0, 0
	for _, all := range s.watchers.byKey {
		listed += all.Len()
	}
	for _, all := range s.watchers.due {
		listed += all.Len()
	}
	for _, keys := range s.watchers.bySession {
		for _, all := range keys {
			ofSessions += len(all)
		}
	}
	if n := s.Watching(); listed != n || ofSessions != n {
		s.broken("there are %d watchers, but keys have %d and sessions %d", n, listed, ofSessions)
	}
}

func (q *finishedIDs) check(s *Shard) {
	n := 0
	for number := q.first; number < q.next; number++ {
		if v := q.at(number); !v.forgotten {
			n++
			if q.find(v.fp) != v {
				s.broken("a finished request id is not found")
			}
		} else if number == q.first {
			s.broken("the oldest finished request id is forgotten")
		}
	}
	if n != q.n || q.span() > len(q.ring) || len(q.buckets) != len(q.ring) {
		s.broken("%d request ids are finished, want %d, in a ring of %d", n, q.n, len(q.ring))
	}
}

func (s *Shard) broken(format string, args ...any) {
	panic("locktable: invariant broken: " + fmt.Sprintf(format, args...))
}
