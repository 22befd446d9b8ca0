package history

import (
	"cmp"
	"slices"
	"sort"
	"time"
)

// hold is the time until which a grant has certainly stood.
type hold struct {
	*grant
	until time.Duration
	// because is the call that sets until: the grant itself, a keep or a release.
	because *Call
	// waitedFor is the call that shows that the lease began later than the acquire, if there is one.
	waitedFor *Call
}

func (o hold) proof() []*Call { return []*Call{o.waitedFor, o.Call, o.because} }

// counted is the part of a lease that a client may count on (SPEC.md 7.4).
func counted(lease time.Duration) time.Duration { return lease - lease/100 }

// follow applies the keeps and releases of a grant to the end of its lease. If the node has denied the grant before
// that end, follow also returns a finding.
func (h *History) follow(k *key, o hold) (hold, *Finding) {
	var lost *Finding
	shortest := Never // of the keeps without an answer, which may take effect at any later time
	displaced := min(h.displaced(o.Call), h.evicted(k, o.grant))
	o.until = min(o.until, displaced)
	for _, c := range o.later {
		inTime := c.answered() && c.Ended < o.until
		if inTime && denies(c) && lost == nil && !h.mayLack(c, o.grant) {
			lost = finding(StaysHeld, append(o.proof(), c), "the token %d was denied at %.3f s, but its lease lasted until %.3f s at least",
				o.Answer.Token, c.Ended.Seconds(), o.until.Seconds())
		}
		until := o.until
		switch {
		case c.Op == 'R', c.Op == 'C':
			until = min(until, c.Sent)
		case !c.renews():
		case !c.answered():
			shortest = min(shortest, c.Lease)
			until = min(until, c.Sent+counted(c.Lease))
		case c.Answer.Op != c.Op:
		case inTime && !h.losable(c, c.Sent):
			until = min(c.Sent+counted(min(c.Answer.Lease, shortest)), displaced)
		default:
			// The keep may be lost. Or it has come late, and has renewed a grant that a merge had brought back.
			until = min(until, c.Sent+counted(c.Answer.Lease))
		}
		if until != o.until {
			o.until, o.because = until, c
		}
	}
	return o, lost
}

// displaced returns when a merge may drop a share. The paused node brings back shares that have ended meanwhile, and
// a cluster may keep only those with the greatest tokens (SPEC.md 12.6).
func (h *History) displaced(grant *Call) time.Duration {
	for _, f := range h.Faults {
		if !h.Quorum && grant.Share > 0 && f.Resumed != 0 && grant.Sent <= f.After {
			return f.Resumed
		}
	}
	return Never
}

// denies reports whether the answer says that the grant of the request is not held as it was granted.
func denies(c *Call) bool {
	return c.Op != 'C' && c.Answer.Token != c.Token || c.Op == 'W' && c.Answer.Value != c.Value
}

// walk goes through the grants of a key in the order of their tokens. It returns the first grant or renewal that gives
// a held key another holder, and the first denial of a held lock. It leaves out the grants that a fault may have lost.
func (h *History) walk(k *key) (twice, lost *Finding) {
	var holds []hold // those that end last, as many as may hold the key, the earliest end first
	for _, g := range k.grants {
		o, began := hold{grant: g}, g.Sent
		full := len(holds) >= max(g.Share, 1)
		if full && holds[0].until > began {
			began, o.waitedFor = holds[0].until, holds[0].because
		}
		if h.losable(g.Call, began) {
			continue
		}
		o.until, o.because = min(began, g.Ended)+counted(g.Answer.Lease), g.Call
		o, denied := h.follow(k, o)
		lost = cmp.Or(lost, denied)
		if full && g.Ended < holds[0].until {
			return overlap(holds, o), lost
		}
		twice = h.formerHolderRenews(k, o)
		if twice != nil {
			return twice, lost
		}
		holds = append(holds, o)
		slices.SortFunc(holds, func(a, b hold) int { return cmp.Compare(a.until, b.until) })
		if full {
			holds = holds[1:]
		}
	}
	return nil, lost
}

// formerHolderRenews looks for a renewal that a node has confirmed while a greater token held the lock.
func (h *History) formerHolderRenews(k *key, o hold) *Finding {
	for _, c := range k.calls {
		confirmed := c.renews() && c.answered() && c.Answer.Op == c.Op
		if confirmed && o.Share == 0 && c.Token < o.Answer.Token && c.Sent > o.Ended && c.Ended < o.until && !h.beforeMerge(c) {
			return finding(OneHolder, append(o.proof(), c), "the token %d was renewed at %.3f s, but the token %d held the key until %.3f s at least",
				c.Token, c.Ended.Seconds(), o.Answer.Token, o.until.Seconds())
		}
	}
	return nil
}

// overlap describes a grant that was read before the grants with lower tokens had ended.
func overlap(holds []hold, second hold) *Finding {
	first := holds[0]
	proof := []*Call{second.Call}
	for _, o := range holds {
		proof = append(proof, o.proof()...)
	}
	if second.Ended < first.Ended {
		return finding(OneHolder, append(proof, second.because), "the token %d was granted before the lower token %d: the key had two holders, or its tokens fall",
			second.Answer.Token, first.Answer.Token)
	}
	return finding(OneHolder, proof, "the token %d was granted at %.3f s, but the token %d held the key until %.3f s at least",
		second.Answer.Token, second.Ended.Seconds(), first.Answer.Token, first.until.Seconds())
}

func (h *History) twoHolders(k *key) *Finding {
	twice, _ := h.walk(k)
	return twice
}

func (h *History) lostLock(k *key) *Finding {
	_, lost := h.walk(k)
	return lost
}

// fallingTokens compares each grant with the grants of all keys that were read before its request was sent (SPEC.md 3.4).
func (h *History) fallingTokens() (findings []*Finding) {
	grants := slices.DeleteFunc(slices.Clone(h.Calls), func(c *Call) bool { return !c.Granted() })
	slices.SortStableFunc(grants, func(a, b *Call) int { return cmp.Compare(a.Ended, b.Ended) })
	asked := h.firstAsked()
	byToken := map[uint64]*Call{}
	greatest := make([]*Call, len(grants)) // of the grants up to this index
	for i, c := range grants {
		token := c.Answer.Token
		if other := byToken[token]; other != nil {
			findings = append(findings, finding(TokensRise, []*Call{other, c}, "the token %d was granted twice", token))
		}
		byToken[token], greatest[i] = c, c
		if i > 0 && greatest[i-1].Answer.Token > token {
			greatest[i] = greatest[i-1]
		}
		sent := min(asked(c), h.splitSince(c))
		before := sort.Search(i, func(j int) bool { return grants[j].Ended >= sent })
		if before > 0 && greatest[before-1].Answer.Token > token {
			earlier := greatest[before-1]
			findings = append(findings, finding(TokensRise, []*Call{earlier, c}, "the token %d was granted after the token %d", token, earlier.Answer.Token))
		}
	}
	return findings
}
