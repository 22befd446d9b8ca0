package locktable

import (
	"cmp"
	"iter"
	"slices"

	"github.com/stile-lock/stile/server/internal/core/slab"
)

// grant is one holder of a key. It is unused if token is 0.
//
// Most keys have one holder, which is in the lockState itself. Those that share the key with
// it are in queue.others.
type grant struct {
	token  uint64
	since  Time    // when it was made, on any node
	holder Session // the last session that got the token in a reply or renewed the lease

	lock  slab.Ref // see lockOf; stays set in an unused lockState.first
	id    slab.Ref // see idOf
	terms slab.Ref // names its extras if it has the flag hasExtras, and otherwise its owner

	leaseSlot int32  // the deadline is there; see ends
	updatedAt uint32 // when the deadline was last set, in seconds; see second

	term  uint16 // Shard.term at the time of the grant
	flags grantFlags

	keyLen uint8 // belongs to the lockState, which has no other byte left; stays set like lock
}

type grantFlags uint8

const (
	severalSessions grantFlags = 1 << iota // several sessions know the token: a lost reply does not undo the grant
	record                                 // see record.go
	softBroken                             // see softbreak.go
	hasExtras                              // see value.go
)

func (g *grant) isRecord() bool     { return g.flags&record != 0 }
func (g *grant) isSoftBroken() bool { return g.flags&softBroken != 0 }

// notify records that the session knows the token.
func (g *grant) notify(session Session) {
	if g.holder != session {
		g.flags |= severalSessions
	}
	g.holder = session
}

// grants iterates over the holders, lowest token first.
func (s *store) grants(lock *lockState) iter.Seq[*grant] {
	return func(yield func(*grant) bool) {
		first := lock.first.token // 0 when it is done
		if lock.queue != 0 {
			for _, g := range s.queue(lock).others {
				if first != 0 && first < g.token {
					first = 0
					if !yield(&lock.first) {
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
func (s *store) oldest(lock *lockState) *grant {
	if lock.queue == 0 && lock.first.token != 0 {
		return &lock.first
	}
	for g := range s.grants(lock) {
		return g
	}
	return nil
}

// holderWith returns the holder with this token, or nil.
func (s *store) holderWith(lock *lockState, token uint64) *grant {
	if lock.first.token == token && token != 0 {
		return &lock.first
	}
	return s.otherGrant(lock, token)
}

func (s *store) otherGrant(lock *lockState, token uint64) *grant {
	if q := s.queue(lock); q != nil {
		if i, ok := slices.BinarySearchFunc(q.others, token, byToken); ok {
			return q.others[i]
		}
	}
	return nil
}

func byToken(g *grant, token uint64) int { return cmp.Compare(g.token, token) }
