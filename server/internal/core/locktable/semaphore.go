package locktable

import (
	"slices"

	"github.com/stile-lock/stile/server/internal/core/slab"
)

// Several clients may hold a key together: the permits of a semaphore, or the readers of a read/write lock (SPEC.md 6.7).
// Each acquire states its share, which is how many holders it allows.

// holderCount returns how many hold the key.
func (s *store) holderCount(lock *lockState) (n int) {
	if lock.queue != 0 {
		n = len(s.queue(lock).others)
	}
	if lock.first.token != 0 {
		n++
	}
	return n
}

// isLocked reports whether the holder allows nobody else.
func (lock *lockState) isLocked() bool { return lock.first.token != 0 && lock.limit == 0 }

// fits reports whether one more can hold the key who asks for this share: together they must
// be no more than any of them allows. So a wrong number in one client's settings can't break the limit
// that another client relies on.
func (s *store) fits(lock *lockState, share uint16) bool {
	if lock.limit == 0 {
		return lock.first.token == 0
	}
	return s.holderCount(lock) < int(min(share, lock.limit))
}

// addHolder returns an unused grant for a further holder. They are sorted by token.
func (s *Shard) addHolder(lock *lockState, token uint64) (*grant, grantRef) {
	ref, g := s.furtherGrants.New()
	s.sharing++
	q := s.queueOf(lock)
	i, _ := slices.BinarySearchFunc(q.others, token, byToken)
	q.others = slices.Insert(q.others, i, g)
	return g, grantRef(ref) | further
}

// removeHolder removes one of several holders, whose token is still set.
func (s *Shard) removeHolder(g *grant, ref grantRef) {
	lock, share := s.lockOf(g), g.share
	if g == &lock.first {
		g.token, g.id = 0, 0
	} else {
		q := s.queue(lock)
		i, _ := slices.BinarySearchFunc(q.others, g.token, byToken)
		q.others = slices.Delete(q.others, i, i+1)
		s.furtherGrants.Free(slab.Ref(ref &^ further))
	}
	if s.holderCount(lock) > 0 {
		s.sharing--
	}
	if share > lock.limit {
		return
	}
	lock.limit = 0
	for g := range s.grants(lock) {
		if lock.limit == 0 || g.share < lock.limit {
			lock.limit = g.share
		}
		if lock.limit == share {
			return // none allows fewer
		}
	}
}
