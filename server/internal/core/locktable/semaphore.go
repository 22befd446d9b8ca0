package locktable

import (
	"math"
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

// limit returns the smallest share of the holders. It is 0 if the key is free or locked.
func (s *store) limit(lock *lockState) uint16 {
	if q := s.queue(lock); q != nil && len(q.others) > 0 {
		return q.limit
	}
	return s.shareOf(&lock.first) // an unused grant has none
}

// isLocked reports whether the holder allows nobody else.
func (s *store) isLocked(lock *lockState) bool {
	return lock.first.token != 0 && s.shareOf(&lock.first) == 0
}

// fits reports whether one more can hold the key who asks for this share: together they must
// be no more than any of them allows. So a wrong number in one client's settings can't break the limit
// that another client relies on.
func (s *store) fits(lock *lockState, share uint16) bool {
	if lock.first.token == 0 && lock.queue == 0 {
		return true
	}
	holders := s.holderCount(lock)
	return holders == 0 || holders < int(min(share, s.limit(lock)))
}

// addHolder returns an unused grant for a further holder. They are sorted by token.
func (s *Shard) addHolder(lock *lockState, token uint64, share uint16) (*grant, grantRef) {
	limit := min(s.limit(lock), share)
	ref, g := s.furtherGrants.New()
	s.sharing++
	q := s.queueOf(lock)
	q.limit = limit
	i, _ := slices.BinarySearchFunc(q.others, token, byToken)
	q.others = slices.Insert(q.others, i, g)
	return g, grantRef(ref) | further
}

// removeHolder removes a holder that had this share, and whose token is still set.
func (s *Shard) removeHolder(g *grant, ref grantRef, share uint16) {
	lock := s.lockOf(g)
	q := s.queue(lock)
	if g == &lock.first {
		g.token, g.id = 0, 0
	} else {
		i, _ := slices.BinarySearchFunc(q.others, g.token, byToken)
		q.others = slices.Delete(q.others, i, i+1)
		s.furtherGrants.Free(slab.Ref(ref &^ further))
	}
	if s.holderCount(lock) > 0 {
		s.sharing--
	}
	if q == nil || len(q.others) == 0 || share > q.limit {
		return
	}
	q.limit = math.MaxUint16
	for g := range s.grants(lock) {
		q.limit = min(q.limit, s.shareOf(g))
		if q.limit == share {
			return // none allows fewer
		}
	}
}
