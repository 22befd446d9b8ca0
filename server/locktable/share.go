package locktable

import (
	"cmp"
	"iter"
	"slices"
	"time"
)

// grant is one holder of a key. It is unused if token is 0.
//
// Most keys have one holder, which is in the lockState itself. Those that share the key with
// it are in queue.others.
type grant struct {
	lock     *lockState
	token    uint64
	deadline Time       // without Shard.leaseExtension: use ends
	since    Time       // when it was made, on any node
	holder   Session    // the last session that got the token in a reply or renewed the lease
	id       *requestID // nil without a nonce
	owner    *Owner     // may be nil
	waited   time.Duration

	leaseSlot int32
	updatedAt uint32 // when the deadline was last set, in seconds; see second

	share           uint16 // how many may hold the key together; 0 for a lock
	term            uint16 // Shard.term at the time of the grant
	severalSessions bool   // several sessions know the token: a lost reply does not undo the grant
	hasValue        bool   // in Shard.grantValues
	record          bool   // see Finish
}

func (g *grant) setSlot(i int32) { g.leaseSlot = i }

// notify records that the session knows the token.
func (g *grant) notify(session Session) {
	g.severalSessions = g.severalSessions || g.holder != session
	g.holder = session
}

// holders returns how many hold the key.
func (lock *lockState) holders() (n int) {
	if lock.queue != nil {
		n = len(lock.queue.others)
	}
	if lock.first.token != 0 {
		n++
	}
	return n
}

// isLocked reports whether the holder allows nobody else.
func (lock *lockState) isLocked() bool { return lock.first.token != 0 && lock.limit == 0 }

// fits reports whether one more can hold the key who asks for this share: together they must
// be no more than any of them allows.
func (lock *lockState) fits(share uint16) bool {
	if lock.limit == 0 {
		return lock.first.token == 0
	}
	return lock.holders() < int(min(share, lock.limit))
}

// grants iterates over the holders, lowest token first.
func (lock *lockState) grants() iter.Seq[*grant] {
	return func(yield func(*grant) bool) {
		first := lock.first.token // 0 when it is done
		if lock.queue != nil {
			for _, g := range lock.queue.others {
				if first != 0 && first < g.token {
					if first = 0; !yield(&lock.first) {
						return
					}
				}
				if !yield(g) {
					return
				}
			}
		}
		if first != 0 {
			yield(&lock.first)
		}
	}
}

// oldest returns the holder with the lowest token, or nil if the key is free.
func (lock *lockState) oldest() *grant {
	for g := range lock.grants() {
		return g
	}
	return nil
}

// grant returns the holder with this token, or nil.
func (lock *lockState) grant(token uint64) *grant {
	if lock.first.token == token && token != 0 {
		return &lock.first
	}
	return lock.otherGrant(token)
}

func (lock *lockState) otherGrant(token uint64) *grant {
	if lock.queue != nil {
		if i, ok := slices.BinarySearchFunc(lock.queue.others, token, byToken); ok {
			return lock.queue.others[i]
		}
	}
	return nil
}

func byToken(g *grant, token uint64) int { return cmp.Compare(g.token, token) }

// addHolder returns an unused grant for a further holder. They are sorted by token.
func (s *Shard) addHolder(lock *lockState, token uint64) (g *grant) {
	if n := len(s.freeGrants) - 1; n >= 0 {
		g, s.freeGrants = s.freeGrants[n], s.freeGrants[:n]
	} else {
		g = new(grant)
	}
	s.sharing++
	q := s.queueOf(lock)
	i, _ := slices.BinarySearchFunc(q.others, token, byToken)
	q.others = slices.Insert(q.others, i, g)
	return g
}

// removeHolder removes one of several holders, whose token is still set.
func (s *Shard) removeHolder(g *grant) {
	lock, share := g.lock, g.share
	if g == &lock.first {
		g.token, g.id = 0, nil
	} else {
		q := lock.queue
		i, _ := slices.BinarySearchFunc(q.others, g.token, byToken)
		q.others = slices.Delete(q.others, i, i+1)
		*g = grant{} // a snapshot may still read it
		if len(s.freeGrants) < maxPooled {
			s.freeGrants = append(s.freeGrants, g)
		}
	}
	if lock.holders() > 0 {
		s.sharing--
	}
	if share > lock.limit {
		return
	}
	lock.limit = 0
	for g := range lock.grants() {
		if lock.limit == 0 || g.share < lock.limit {
			lock.limit = g.share
		}
		if lock.limit == share {
			return // none allows fewer
		}
	}
}
