package locktable

import (
	"time"

	"github.com/stile-lock/stile/server/internal/core/slab"
)

// Holding describes a held key to operators.
type Holding struct {
	Key     []byte // valid until the next call of a method
	Holder         // the first one
	Holders int    // how many there are
	Waiting int    // the number of waiters, detached ones included
	// WaitingSince is when the first waiter asked for the key; Never without waiters.
	WaitingSince Time
	// WaitsForever is set if the first waiter has no limit on its wait.
	WaitsForever bool
}

// Holder describes a holder of a key to operators.
type Holder struct {
	Token   uint64
	Session Session // 0 if the client is not connected to this node
	// Since is when the grant was made. If another node made it, Since is late by the
	// delay of messages, never early.
	Since Time
	Until Time
	Share uint16 // how many may hold the key together; 0 for a lock

	Value  string
	Owner  *Owner // nil if it is unknown
	Waited time.Duration
	Record bool // its holder has finished; see Shard.Finish

	SoftBroken bool // see Shard.SoftBreak
}

// Queued describes a waiter to operators.
type Queued struct {
	Session Session // 0 if the client is not connected to this node
	// Since is when the client first asked, on any node. If that was another node, Since
	// is late by the delay of messages, never early.
	Since Time
	Until Time   // Never without a limit
	Share uint16 // as in Holder
	Owner *Owner // nil if it is unknown
}

// describe fills h for a held key.
func (s *Shard) describe(h *Holding, lock *lockState) {
	h.Key, h.Holders, h.Waiting, h.WaitingSince = s.key(lock), s.holderCount(lock), 0, Never
	h.WaitsForever = false
	s.describeHolder(&h.Holder, s.oldest(lock))
	if waiters := s.queue(lock); waiters != nil {
		h.Waiting = waiters.len()
		for _, q := range []*heap[inQueue]{&waiters.attached, &waiters.replicas} {
			if q.len() == 0 {
				continue
			}
			first := q.items[0].v.request
			if first.place.since < h.WaitingSince {
				h.WaitingSince, h.WaitsForever = first.place.since, first.place.until == Never
			}
		}
	}
}

func (s *Shard) describeHolder(h *Holder, g *grant) {
	h.Token, h.Session, h.Since, h.Until = g.token, g.holder, g.since, s.ends(g)
	h.Share, h.Record, h.Owner = s.shareOf(g), g.isRecord(), s.ownerOfGrant(g)
	h.Value, h.Waited, h.SoftBroken = s.valueOfGrant(g), s.waited(g), g.isSoftBroken() && !g.isRecord()
	// Accounts see and break the grants that they own, so the account stays.
	if named := s.namedHolder(g); h.Owner != nil && named.Account == h.Owner.Account {
		h.Owner = named
	}
	if s.standby {
		h.Session = 0 // the client may be connected to another node
	}
}

// Listing lists the held keys, in no order and in portions. The table may change in
// between; a key whose first holder stays is listed exactly once.
type Listing struct {
	s       *Shard
	store   *store
	locks   slab.Cursor
	holding Holding
}

// List starts a listing. Its time and memory don't depend on the size of the table.
func (s *Shard) List() *Listing {
	return &Listing{s: s, store: s.store, locks: s.locks.Cursor()}
}

// Next looks at the next keys, at most `most`, calls f for those that are held, and reports whether
// there are more. f must not change the table, nor keep its argument.
func (l *Listing) Next(most int, f func(*Holding)) (more bool) {
	s := l.s.reading(l.store)
	for ; most > 0; most-- {
		lock := s.locks.Next(&l.locks)
		if lock == nil {
			return false
		}
		if s.holderCount(lock) > 0 {
			s.describe(&l.holding, lock)
			f(&l.holding)
		}
	}
	return s.locks.More(&l.locks)
}

// Holders returns the holders of a key, oldest first, at most `most`. Like Look, it does not
// end a lease that ran out.
func (s *Shard) Holders(key []byte, most int) (all []Holder) {
	lock := s.peek(key)
	if lock == nil {
		return nil
	}
	for g := range s.grants(lock) {
		if len(all) == most {
			break
		}
		all = append(all, Holder{})
		s.describeHolder(&all[len(all)-1], g)
	}
	return all
}

// Look returns a held key and its first waiters, at most `most`, in the order of the queue.
// ok is false if the key is free. Look does not end a lease that ran out.
//
// Waiters that lost their connection to this node are counted, but not listed.
func (s *Shard) Look(key []byte, most int) (h Holding, first []Queued, ok bool) {
	lock := s.peek(key)
	if lock == nil || s.holderCount(lock) == 0 {
		return Holding{}, nil, false
	}
	s.describe(&h, lock)
	if lock.queue == 0 {
		return h, nil, true
	}
	// The first items of a heap in order, without changing it: a second heap has the
	// candidates, and the children of each item that is taken.
	var next heap[heapSlot]
	reach := func(of *heap[inQueue], i int) {
		if i < of.len() {
			next.push(of.items[i].at, 0, heapSlot{of, i})
		}
	}
	reach(&s.queue(lock).attached, 0)
	reach(&s.queue(lock).replicas, 0)
	for next.len() > 0 && len(first) < most {
		p := next.items[0].v
		next.remove(0)
		r := p.of.items[p.i].v.request
		first = append(first, Queued{Session: r.session, Since: r.place.since, Until: r.place.until, Share: r.share, Owner: r.owner})
		for child := 4*p.i + 1; child <= 4*p.i+4; child++ {
			reach(p.of, child)
		}
	}
	return h, first, true
}

// heapSlot is an item of one of the two heaps of a queue.
type heapSlot struct {
	of *heap[inQueue]
	i  int
}

func (heapSlot) setSlot(int32) {}
