package locktable

import (
	"bytes"

	"github.com/stile-lock/stile/protocol/invariants"
)

// A soft break (SPEC.md 7.6) takes a lock away without ending its lease early. The grant stays until it is released or its
// lease ends, and only its renewals are refused. So the holder's own count of the lease stays true, and a holder that does not
// hang stops in time.

// SoftBreak refuses all further renewals of the grant, which counts as broken when it ends. A record
// has no holder that must stop, so it ends at once. The results are those of [Shard.Break].
func (s *Shard) SoftBreak(now Time, key []byte, token uint64, by string) (holder, next uint64) {
	s.begin(now)
	s.mustServe()
	var g *grant
	if lock := s.peek(key); lock != nil {
		g = s.holderWith(lock, token)
	}
	if g == nil || g.isRecord() || s.isOver(g) {
		return s.Break(now, key, token, by)
	}
	if invariants.Enabled {
		defer s.check()
	}
	if by == "" {
		by = "?" // a change can't have an empty name
	}
	s.breakSoftly(g, []byte(by[:min(len(by), MaxLabel)]))
	s.recordIrreversible(g, s.softBreakChange(g))
	return token, 0
}

// breakSoftly keeps the name of whoever has broken the grant first.
func (s *store) breakSoftly(g *grant, by []byte) {
	if !g.isSoftBroken() {
		g.flags |= softBroken
		s.softBrokenBy[g.token] = bytes.Clone(by)
	}
}

func (s *store) softBreakChange(g *grant) Change {
	return Change{Kind: GrantSoftBroken, Key: s.keyOfGrant(g), Token: g.token, Owner: s.softBrokenBy[g.token]}
}
