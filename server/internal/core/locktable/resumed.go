package locktable

import (
	"bytes"

	"github.com/stile-lock/stile/protocol/invariants"
)

// A resumed lock keeps the owner and the nonce of its first holder. The process that has it now holds its
// claim (SPEC.md 13.22), which is in any shard. So the lock is freed with its claim.

// keeper is who relies on a grant, where that is not its owner. Only the active node knows it, and
// learns it anew from the next keep after a failover.
type keeper struct {
	owner    *Owner // of the latest keep; may be nil
	detached bool   // it has untied the grant since then
	resumed  bool   // it was seen to hold the claim
}

// keeperOf returns who has renewed the grant last, or else its owner.
func (s *store) keeperOf(g *grant) keeper {
	k, differs := s.keepers[g.token]
	if !differs {
		k.owner = s.ownerOfGrant(g)
	}
	return k
}

// noteKeeper is called for each keep.
func (s *store) noteKeeper(g *grant, by *Owner) {
	owner := s.ownerOfGrant(g)
	if by == owner || by.same(owner) {
		delete(s.keepers, g.token)
		s.learnAddr(g, owner, by)
		return
	}
	before := s.keepers[g.token]
	s.keepers[g.token] = keeper{owner: by, resumed: before.resumed && by.same(before.owner)}
}

// noteDetach is called for each untie. That of an earlier holder may arrive after the next one has resumed the lock.
func (s *store) noteDetach(g *grant, by *Owner) {
	k := s.keepers[g.token]
	isOfEarlierHolder := by != nil && k.owner != nil && !by.same(k.owner)
	if isOfEarlierHolder {
		return
	}
	k.detached = true
	s.keepers[g.token] = k
}

// MayBeResumed reports whether another client than its owner renews a grant, and is not known to hold its claim.
func (s *Shard) MayBeResumed(token uint64) bool {
	k := s.keepers[token]
	return k.owner != nil && !k.resumed
}

// NoteClaim takes note that the client with this name holds the claim of a grant. If that client renews
// the grant, it is named as the holder from now on. A script that only renews a lock is not.
func (s *Shard) NoteClaim(token uint64, client string) {
	k := s.keepers[token]
	if k.owner != nil && k.owner.Client == client {
		k.resumed = true
		s.keepers[token] = k
	}
}

// TiedGrant is a grant that the close of its lifeline would free.
type TiedGrant struct {
	Key   []byte
	Token uint64
}

// TiedGrants returns the grants of a lifeline whose keys match.
func (s *Shard) TiedGrants(tie Tie, match func(key []byte) bool) []TiedGrant {
	var all []TiedGrant
	for ref := s.ties[tie]; ref != 0; {
		id := s.ids.At(ref)
		ref = s.tailOf(id).older
		g := s.grantOf(id)
		if g != nil && match(s.keyOfGrant(g)) {
			all = append(all, TiedGrant{bytes.Clone(s.keyOfGrant(g)), g.token})
		}
	}
	return all
}

// TiedOwner returns the owner of a grant that is still tied, has time left and is no record. Otherwise it returns nil.
func (s *Shard) TiedOwner(now Time, t TiedGrant) *Owner {
	s.begin(now)
	g := s.peekGrant(t.Key, t.Token)
	if g == nil || g.isRecord() || !s.isTied(s.idOf(g)) {
		return nil
	}
	return s.ownerOfGrant(g)
}

// peekGrant returns a grant whose lease has time left, or nil.
func (s *Shard) peekGrant(key []byte, token uint64) *grant {
	lock := s.peek(key)
	if lock == nil {
		return nil
	}
	g := s.holderWith(lock, token)
	if g == nil || s.isOver(g) {
		return nil
	}
	return g
}

// ExitResumed ends the lease of a resumed lock by the deadline, if the process that has ended was the last to
// renew it and has not detached it. It reports whether that has shortened the lease.
//
// After a keep or an untie under another name, a living process may rely on the lock, so the lease stays.
func (s *Shard) ExitResumed(now Time, key []byte, token uint64, ended *Owner, deadline Time) bool {
	s.begin(now)
	s.mustServe()
	if invariants.Enabled {
		defer s.check()
	}
	g := s.peekGrant(key, token)
	if g == nil || g.isRecord() {
		return false
	}
	k := s.keeperOf(g)
	deadline = max(deadline, s.now)
	if k.detached || !k.owner.same(ended) || s.ends(g) <= deadline {
		return false
	}
	s.extend(g, deadline)
	return true
}

// namedHolder returns the client that operators and waiters are told of. It may be nil.
func (s *store) namedHolder(g *grant) *Owner {
	k := s.keepers[g.token]
	if k.resumed {
		return k.owner
	}
	return s.ownerOfGrant(g)
}
