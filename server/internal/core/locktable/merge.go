package locktable

import (
	"bytes"
	"cmp"
	"slices"
	"time"
)

// claim is what one side of a partition knows about the holder of a locked key.
type claim struct {
	token uint64 // 0 if the key is free
	until Time
	ended bool // by its client, on either side
}

// merge decides between two nodes that were active at the same time. Of the grants that
// either side still has, and that no client has ended on either side, the one with the
// greater token stays, with the later end of its lease.
func merge(a, b claim) claim {
	if a.ended || b.token > a.token && !b.ended {
		a, b = b, a
	}
	if a.ended {
		return claim{}
	}
	if a.token == b.token {
		a.until = max(a.until, b.until)
	}
	return a
}

// mergeWaiters merges the waiters of both sides by age. The order within each side does not
// change.
func mergeWaiters(ours, theirs []Change) (merged []Change) {
	for len(ours) > 0 && len(theirs) > 0 {
		first := &ours
		if cmp.Or(cmp.Compare(theirs[0].Age, ours[0].Age), bytes.Compare(ours[0].Nonce.Bytes(), theirs[0].Nonce.Bytes())) > 0 {
			first = &theirs
		}
		merged, *first = append(merged, (*first)[0]), (*first)[1:]
	}
	return append(append(merged, ours...), theirs...)
}

// Merge merges a row from another node that was active at the same time; see
// [Shard.SnapshotForMerge]. The shard is a standby meanwhile, so that nothing is granted
// between two rows. [Shard.EndMerge] follows the last row. The changes are recorded.
//
// Merge reports whether a holder loses its lock: both sides had granted the key.
func (s *Shard) Merge(now Time, row *Change) (lost bool) {
	s.begin(now)
	s.merging = true
	defer func() { s.merging = false }()
	c := *row
	switch c.Kind {
	case FinishedEarlier:
		id := s.findRequestID(decodeFingerprint(c.Pair))
		if g := s.grantOf(id); g != nil {
			c = Change{Kind: GrantEnded, Key: s.keyOfGrant(g), Token: g.token}
			s.stats.Ended[EndedByMerge]++
		} else if id != nil {
			c = Change{Kind: RequestFinished, Key: s.key(s.requestOf(id).lock), Nonce: s.nonceOf(id)}
		}
	case GrantMade:
		ours, theirs := claim{}, claim{c.Token, s.now + Time(c.Lease), s.endedByClient(c.Key, c.Token, &c.Nonce)}
		lock := s.peek(c.Key)
		if c.Share > 0 || lock != nil && s.limit(lock) > 0 {
			if !theirs.ended {
				s.pendingMerge.add(s.now, c)
			}
			return false
		}
		if lock != nil && lock.first.token != 0 && s.endedByToken(&lock.first) {
			s.endByMerge(&lock.first)
		} else if lock != nil && lock.first.token != 0 && s.ends(&lock.first) > s.standbySince {
			g := &lock.first
			ours = claim{token: g.token, until: s.ends(g)}
			// If both sides granted the same request, its client keeps the lock.
			lost = g.token != c.Token && !theirs.ended && !s.matches(s.idOf(g), &c.Nonce)
		}
		if merge(ours, theirs) == ours {
			if ours.token != c.Token || theirs.ended {
				if lost {
					s.reportLost(&c)
				}
				return lost
			}
			// Leases were prolonged here by the promotion. The standbys don't know
			// that, and would end this one at its old time.
			c.Lease = time.Duration(ours.until - s.now)
		}
		if ours.token != c.Token {
			s.stats.Granted[Adopted]++
			if ours.token != 0 {
				s.stats.Ended[EndedByMerge]++
			}
		}
	case GrantKept:
		s.pendingMerge.add(s.now, Change{Kind: GrantMade, Key: c.Key, Token: c.Token ^ namesHolder, Lease: onlyNamed})
		return false
	case WaiterQueued, GrantUntied, GrantSoftBroken:
		s.pendingMerge.add(s.now, c)
		return false
	}
	s.applyAndRecord(&c)
	return lost
}

// pendingMerge has the rows of the other side that can be merged only when all have arrived: waiters and
// shares, which compete with the others of their key, and what unties a grant or breaks it softly.
type pendingMerge struct {
	rows  []Change // their ages are as of start
	start Time     // when the first of them arrived
}

// add keeps a copy of the row.
func (m *pendingMerge) add(now Time, c Change) {
	if len(m.rows) == 0 {
		m.start = now
	}
	c.Key, c.Owner = bytes.Clone(c.Key), bytes.Clone(c.Owner)
	c.Age -= m.elapsed(now)
	m.rows = append(m.rows, c)
}

// elapsed returns by how much the rows have aged.
func (m *pendingMerge) elapsed(now Time) time.Duration { return time.Duration(now - m.start) }

// take removes all rows, and returns them in groups of one key and kind. The grants of a key come first, so
// that the other rows find them.
func (m *pendingMerge) take() (groups [][]Change) {
	rows := m.rows
	m.discard()
	slices.SortFunc(rows, func(a, b Change) int {
		return cmp.Or(bytes.Compare(a.Key, b.Key), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Arrival, b.Arrival))
	})
	for len(rows) > 0 {
		n := 1
		for n < len(rows) && rows[n].Kind == rows[0].Kind && bytes.Equal(rows[n].Key, rows[0].Key) {
			n++
		}
		groups = append(groups, rows[:n])
		rows = rows[n:]
	}
	return groups
}

func (m *pendingMerge) discard() { m.rows = nil }

// applyAndRecord applies a change to this standby, and records it for the others.
func (s *Shard) applyAndRecord(c *Change) {
	s.apply(c)
	s.changes = append(s.changes, *c)
}

// endedByClient reports whether a client ended the request, as far as this shard remembers.
func (s *Shard) endedByClient(key []byte, token uint64, nonce *Nonce) bool {
	fp := tokenFingerprint(key, token)
	if !nonce.none() {
		fp = s.fingerprint(key, nonce)
	}
	v := s.finished.find(fp)
	return v != nil && !v.expired
}

// endedByToken reports whether a grant without a nonce was ended on the other side.
func (s *Shard) endedByToken(g *grant) bool {
	return s.idOf(g) == nil && s.endedByClient(s.keyOfGrant(g), g.token, &Nonce{})
}

// EndMerge does what needs all rows of the other side: it ends grants without a nonce that
// were ended there, and merges shares and queues. It returns the number of keys with shares
// of which a holder loses one.
func (s *Shard) EndMerge(now Time) (lost int) {
	s.begin(now)
	s.merging = true
	defer func() { s.merging = false }()
	var ended []*grant
	for g := range s.allGrants() {
		if s.endedByToken(g) {
			ended = append(ended, g)
		}
	}
	for _, g := range ended {
		s.endByMerge(g)
	}
	for _, theirs := range s.pendingMerge.take() {
		switch theirs[0].Kind {
		case GrantMade:
			if s.mergeShares(theirs) {
				lost++
			}
		case WaiterQueued:
			s.mergeQueue(theirs)
		default:
			for i := range theirs {
				s.applyAndRecord(&theirs[i])
			}
		}
	}
	return lost
}

// endByMerge ends a grant of this side.
func (s *Shard) endByMerge(g *grant) {
	s.stats.Ended[EndedByMerge]++
	s.applyAndRecord(new(s.endChange(bytes.Clone(s.keyOfGrant(g)), g.token, EndedByMerge, nil)))
}

// mergeQueue merges the waiters of the other side into the queue of their key.
func (s *Shard) mergeQueue(theirs []Change) {
	lock := s.peekOrCreate(theirs[0].Key)
	left, first := theirs[:0], map[*request]bool{}
	for _, c := range theirs {
		c.Age += s.pendingMerge.elapsed(s.now)
		id := s.findRequestID(s.fingerprint(c.Key, &c.Nonce))
		switch r := s.requestOf(id); {
		case r != nil: // queued on both sides: the earlier time counts
			if since := s.now - Time(c.Age); since < r.place.since {
				r.place.since, first[r] = since, true
				left = append(left, s.waiterChange(r))
			}
		case id == nil && !s.endedByClient(c.Key, 0, &c.Nonce):
			left = append(left, c)
		}
	}
	var ours []Change
	if lock.queue != 0 {
		for _, it := range s.queue(lock).replicas.items {
			if r := it.v.request; !first[r] {
				ours = append(ours, s.waiterChange(r))
			}
		}
	}
	slices.SortFunc(ours, func(a, b Change) int { return cmp.Compare(a.Arrival, b.Arrival) })
	for _, c := range mergeWaiters(ours, left) {
		s.lastArrival++
		c.Arrival = s.lastArrival
		s.applyAndRecord(&c)
	}
	s.freeIfUnused(lock)
}
