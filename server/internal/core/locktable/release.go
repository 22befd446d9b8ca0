package locktable

import "github.com/stile-lock/stile/protocol/invariants"

// Release ends the grant. It returns false if the key is not held with this token.
func (s *Shard) Release(now Time, key []byte, token uint64) bool {
	holder, _ := s.releaseOrBreak(now, key, token, Released, nil)
	return holder == token && token != 0
}

// Break ends the grant on behalf of an operator, as if its lease ended now. holder is the
// token under which the key was held, 0 if it was free: the grant was broken if it equals
// `token`. If the key has other holders only, holder is the first of them. next is the last
// token that the key was granted under instead, 0 if it was not. by names who has asked for it.
func (s *Shard) Break(now Time, key []byte, token uint64, by string) (holder, next uint64) {
	return s.releaseOrBreak(now, key, token, Broken, []byte(by[:min(len(by), MaxLabel)]))
}

func (s *Shard) releaseOrBreak(now Time, key []byte, token uint64, how EndKind, by []byte) (holder, next uint64) {
	s.begin(now)
	s.mustServe()
	if invariants.Enabled {
		defer s.check()
	}
	lock := s.find(key)
	if lock == nil {
		return 0, 0
	}
	if g := s.holderWith(lock, token); g != nil {
		holder = token
		before := s.highestToken
		if s.endGrant(g, how, by); s.highestToken != before {
			next = s.highestToken
		}
	} else if g := s.oldest(lock); g != nil {
		holder = g.token
	}
	s.freeIfUnused(lock)
	return holder, next
}

// Undo takes back a grant whose reply did not reach the kernel before the connection
// dropped. A request with a nonce returns to its place in the queue as a detached waiter;
// else the grant ends.
//
// Nothing happens if the grant has ended, or another session knows its token.
func (s *Shard) Undo(now Time, session Session, key []byte, token uint64, p Place) {
	s.begin(now)
	if invariants.Enabled {
		defer s.check()
	}
	if lock := s.find(key); lock != nil {
		s.undo(lock, token, session, p)
		s.freeIfUnused(lock)
	}
}

func (s *Shard) undo(lock *lockState, token uint64, session Session, p Place) {
	g := s.holderWith(lock, token)
	if s.standby || g == nil || g.holder != session || g.flags&severalSessions != 0 || s.inherited(g) {
		return
	}
	s.stats.Ended[Undone]++
	t := s.termsOfGrant(g)
	id := s.clearGrant(g)
	if s.cfg.Record {
		s.changes = append(s.changes, Change{Kind: GrantUndone, Key: s.key(lock), Token: token})
	}
	if id != nil {
		if p.until > s.now {
			r := s.requestPool.get()
			r.lock, r.place = lock, p
			s.setID(r, id)
			s.setTermsOfRequest(r, t)
			s.detach(r)
			s.recordWaiter(r)
		} else {
			s.finishRequestID(id, lock, true)
		}
	}
	s.grantNext(lock)
}
