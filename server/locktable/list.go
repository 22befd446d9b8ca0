package locktable

import "time"

// Holding describes a held key to operators.
type Holding struct {
	Key     []byte // valid until the next call of a method
	Holder         // the first one
	Holders int    // how many there are
	Waiting int    // the number of waiters, detached ones included
	// WaitingSince is when the first waiter asked for the key; Never without waiters.
	WaitingSince Time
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

func (s *Shard) holding(lock *lockState) Holding {
	h := Holding{Key: lock.key, Holder: s.holder(lock.oldest()), Holders: lock.holders(), WaitingSince: Never}
	if lock.queue != nil {
		h.Waiting = lock.queue.attached.len() + lock.queue.detached
		for _, q := range []*heap[inQueue]{&lock.queue.attached, &lock.queue.replicas} {
			if q.len() > 0 {
				h.WaitingSince = min(h.WaitingSince, q.items[0].v.request.place.since)
			}
		}
	}
	return h
}

func (s *Shard) holder(g *grant) Holder {
	h := Holder{Token: g.token, Session: g.holder, Since: g.since, Until: s.ends(g), Share: g.share, Value: s.valueOfGrant(g), Record: g.record, Owner: g.owner, Waited: g.waited}
	if s.standby {
		h.Session = 0 // the client may be connected to another node
	}
	return h
}

// Listing lists the held keys, in no order and in portions. The table may change in
// between; a key whose first holder stays is listed exactly once.
type Listing struct {
	s    *Shard
	left []*grant
}

// List starts a listing. It copies one pointer for each grant; Next does the rest.
func (s *Shard) List() *Listing {
	l := &Listing{s: s, left: make([]*grant, len(s.leases.items))}
	for i := range s.leases.items {
		l.left[i] = s.leases.items[i].v
	}
	return l
}

// Next calls f for the keys of the next grants, at most `most`, and reports whether there are
// more.
func (l *Listing) Next(most int, f func(*Holding)) (more bool) {
	n := min(most, len(l.left))
	for _, g := range l.left[:n] {
		if g.token != 0 && g.lock.oldest() == g { // else the grant has ended, or is not the first
			h := l.s.holding(g.lock)
			f(&h)
		}
	}
	l.left = l.left[n:]
	return len(l.left) > 0
}

// Holders returns the holders of a key, oldest first, at most `most`. Like Look, it does not
// end a lease that ran out.
func (s *Shard) Holders(key []byte, most int) (all []Holder) {
	lock := s.peek(key)
	if lock == nil {
		return nil
	}
	for g := range lock.grants() {
		if len(all) == most {
			break
		}
		all = append(all, s.holder(g))
	}
	return all
}

// Look returns a held key and its first waiters, at most `most`, in the order of the queue.
// ok is false if the key is free. Look does not end a lease that ran out.
//
// Waiters that lost their connection to this node are counted, but not listed.
func (s *Shard) Look(key []byte, most int) (h Holding, first []Queued, ok bool) {
	lock := s.peek(key)
	if lock == nil || lock.holders() == 0 {
		return Holding{}, nil, false
	}
	h = s.holding(lock)
	if lock.queue == nil {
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
	reach(&lock.queue.attached, 0)
	reach(&lock.queue.replicas, 0)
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
