package locktable

import (
	"cmp"
	"math"
	"slices"
)

const (
	// A GrantKept in an offer only says that the sender has the grant too. Its token has the bit namesHolder flipped,
	// which moves its epoch by 34 years. So no grant has such a token.
	namesHolder = 1 << 62
	// onlyNamed is the lease of such a grant among the pending rows.
	onlyNamed = -1
)

// DiscardMergedShares comes before [Shard.EndMerge] if the last row has not arrived. Some holders of a key may be
// missing then, and a share that has ended could take their place.
func (s *Shard) DiscardMergedShares() {
	s.pendingMerge.rows = slices.DeleteFunc(s.pendingMerge.rows, func(c Change) bool { return c.Kind == GrantMade })
}

// mergeShares decides between the holders of a key on both sides. As for a lock, the side with the greatest token keeps
// what it has. The other side's holders follow in the order of their tokens, greatest first, and each stays that fits
// beside those that stay already. mergeShares reports whether one of them does not.
//
// So a side that has granted nothing evicts nobody, however outdated its copies are. If the other side has a greater
// token, that side keeps all its holders. If not, the holders of both sides once held the key together, and all fit.
func (s *Shard) mergeShares(theirs []Change) (lost bool) {
	var ours []*grant
	if lock := s.peek(theirs[0].Key); lock != nil {
		ours = slices.Collect(s.grants(lock))
	}
	var running []Change
	for _, g := range ours {
		if s.ends(g) > s.standbySince {
			running = append(running, s.grantChange(g, s.now))
		}
	}
	var stay []Change
	tokens, nonces, limit := map[uint64]bool{}, map[Nonce]bool{}, uint16(math.MaxUint16)
	for _, c := range rankShares(theirs, running) {
		switch n := len(stay); {
		case tokens[c.Token], nonces[c.Nonce]: // both sides know it, or granted the same request
		case n > 0 && n >= int(min(limit, c.Share)):
			if lost = true; !slices.ContainsFunc(ours, func(g *grant) bool { return g.token == c.Token }) {
				s.reportLost(&c)
			}
		default:
			stay, limit = append(stay, c), min(limit, c.Share)
			tokens[c.Token], nonces[c.Nonce] = true, !c.Nonce.none()
		}
	}
	adopted := len(stay)
	for _, g := range ours {
		if tokens[g.token] {
			adopted--
		} else {
			s.endByMerge(g)
		}
	}
	s.stats.Granted[Adopted] += uint64(adopted)
	for _, c := range stay {
		c.Key = theirs[0].Key // a freed key takes its own with it
		s.applyAndRecord(&c)
	}
	return lost
}

// rankShares returns the grants of both sides, in the order in which they may stay. Of the two copies of a grant, and of
// two grants of one request, the one that counts comes first.
func rankShares(theirs, ours []Change) []Change {
	all := slices.DeleteFunc(slices.Clone(theirs), func(c Change) bool { return c.Lease == onlyNamed })
	all = append(all, ours...)
	var greatest uint64
	for _, c := range all {
		greatest = max(greatest, c.Token)
	}
	tokens, nonces := map[uint64]bool{}, map[Nonce]bool{}
	for _, side := range [][]Change{theirs, ours} {
		if !slices.ContainsFunc(side, func(c Change) bool { return c.Token == greatest }) {
			continue
		}
		for _, c := range side {
			tokens[c.Token], nonces[c.Nonce] = true, !c.Nonce.none()
		}
	}
	isFirst := func(c *Change) bool { return tokens[c.Token] || nonces[c.Nonce] }
	slices.SortFunc(all, func(a, b Change) int {
		return cmp.Or(trueFirst(isFirst(&a), isFirst(&b)), cmp.Compare(b.Token, a.Token),
			trueFirst(a.Record, b.Record), cmp.Compare(b.Lease, a.Lease))
	})
	return all
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
