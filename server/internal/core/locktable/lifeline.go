package locktable

import (
	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/protocol/invariants"
)

// A lifeline is a connection whose orderly close proves the exit of its client's process (SPEC.md 4.10). The node
// then frees the locks of that process, which is the clients' option free_after_exit.
//
// The lifeline names a tie, and a request is tied to the lifeline if its nonce begins with that tie. The ids of one tie
// form a list. Every node builds these lists from the nonces alone, so only an untie has to be replicated.

// Tie names a lifeline. It is the beginning that the nonces of one process have in common.
type Tie [protocol.TieLen]byte

func (id *requestID) hasTie() bool {
	return int(id.nonceLen) >= protocol.TieLen && protocol.Tied(id.nonceHead[:])
}

func (s *store) tieOf(id *requestID) Tie {
	nonce := s.nonceOf(id)
	return Tie(nonce.b[:])
}

// isTied reports whether the id, which may be nil, is in the list of its tie.
func (s *store) isTied(id *requestID) bool {
	return id != nil && id.hasTie() && s.tailOf(id).tied
}

func (s *store) isUntied(g *grant) bool {
	id := s.idOf(g)
	return id != nil && id.hasTie() && !s.isTied(id)
}

// tie puts a new id at the head of its list.
func (s *store) tie(id *requestID) {
	tie, links := s.tieOf(id), s.tailOf(id)
	links.tied, links.older = true, s.ties[tie]
	if links.older != 0 {
		s.tailOf(s.ids.At(links.older)).newer = id.ref()
	}
	s.ties[tie] = id.ref()
}

// untie takes an id, which may be nil, out of its list. It reports whether the id was there.
func (s *store) untie(id *requestID) bool {
	if !s.isTied(id) {
		return false
	}
	tie, links := s.tieOf(id), s.tailOf(id)
	links.tied = false
	if links.older != 0 {
		s.tailOf(s.ids.At(links.older)).newer = links.newer
	}
	switch {
	case links.newer != 0:
		s.tailOf(s.ids.At(links.newer)).older = links.older
	case links.older != 0:
		s.ties[tie] = links.older
	default:
		delete(s.ties, tie)
	}
	return true
}

// Untie lets a grant outlive its client's lifeline (SPEC.md 4.11), as another process may rely on it. It returns
// false if the key isn't held with this token. by is the client that asks, and may be nil.
func (s *Shard) Untie(now Time, by *Owner, key []byte, token uint64) bool {
	s.begin(now)
	s.mustServe()
	if invariants.Enabled {
		defer s.check()
	}
	lock := s.find(key)
	if lock == nil {
		return false
	}
	defer s.freeIfUnused(lock)
	g := s.holderWith(lock, token)
	if g != nil {
		s.untieGrant(g)
		s.noteDetach(g, by)
	}
	return g != nil
}

func (s *Shard) untieGrant(g *grant) {
	if s.untie(s.idOf(g)) {
		s.recordIrreversible(g, s.untieChange(g))
	}
}

func (s *store) untieChange(g *grant) Change {
	return Change{Kind: GrantUntied, Key: s.keyOfGrant(g), Token: g.token}
}

// Exit is called when the lifeline with this tie has proved the exit of its process. It cancels the tied waiters, and
// ends the leases of the tied grants by the deadline. It returns the number of leases that it has shortened.
//
// It leaves out whatever `applies` does not accept. It also leaves out records: they say that the work is done, which
// stays true after the exit. The grants are untied, so a second call does not cut a lease that another process has
// renewed meanwhile.
func (s *Shard) Exit(now Time, tie Tie, deadline Time, applies func(o *Owner, key []byte) bool) (shortened int) {
	s.begin(now)
	s.mustServe()
	if invariants.Enabled {
		defer s.check()
	}
	deadline = max(deadline, s.now)
	var waitedFor []*lockState
	for ref := s.ties[tie]; ref != 0; {
		id := s.ids.At(ref)
		ref = s.tailOf(id).older
		switch g, r := s.grantOf(id), s.requestOf(id); {
		case r != nil && applies(r.owner, s.key(r.lock)):
			waitedFor = append(waitedFor, r.lock)
			s.cancelWaiter(r, false) // at another active node it may be a record by now, or be untied
		case g != nil && !g.isRecord() && applies(s.ownerOfGrant(g), s.keyOfGrant(g)):
			if s.ends(g) > deadline {
				s.extend(g, deadline)
				shortened++
			}
			s.untieGrant(g)
		}
	}
	for _, lock := range waitedFor { // only now, so that none of the waiters is granted a key
		s.grantNext(lock)
		s.freeIfUnused(lock)
	}
	return shortened
}
