package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// claim is a time during which an acquire may have held its key.
type claim struct {
	acquire *Call
	// from is when the client got the grant, or stopped waiting for it.
	from, until time.Duration
	// because is the call that sets until.
	because  *Call
	released bool
}

// claims lists the grants of a key, and the acquires that may have been granted without an answer (SPEC.md 6.6).
func (h *History) claims(k *key) (list []claim) {
	for _, c := range k.calls {
		if c.Op == 'A' && c.Answer.Op == 0 {
			list = append(list, claim{acquire: c, from: min(c.Ended, c.Left), until: c.Ended + c.longestLease(), because: c})
		}
	}
	for _, g := range k.grants {
		o := claim{acquire: g.Call, from: min(g.Ended, g.Left), until: g.Ended + g.longestLease(), because: g.Call}
		for _, c := range g.later {
			if c.Answer.Op == 'R' && h.remembered(c) {
				o.until, o.because, o.released = c.Ended, c, true
				break
			}
			// A keep that shortens the lease may be lost, so the latest end counts.
			if c.renews() && c.Answer.Op != 'E' && c.Ended+c.longestLease() > o.until {
				o.until, o.because = c.Ended+c.longestLease(), c
			}
		}
		list = append(list, o)
	}
	slices.SortStableFunc(list, func(a, b claim) int { return cmp.Compare(a.from, b.from) })
	return list
}

// remembered reports whether a release must last. A node that was paused or cut off still has the grant, and a
// merge may bring that grant back (SPEC.md 12.6).
func (h *History) remembered(release *Call) bool {
	return !h.losable(release, release.Sent) && !h.beforeMerge(release)
}

// refusedFreeKey looks for a T to an acquire that does not queue, while nobody can have held the key or waited for it.
// An acquire with a limit proves nothing, because a node may hold it until that limit (SPEC.md 12.3).
func (h *History) refusedFreeKey(k *key) *Finding {
	claims := h.claims(k)
	for _, try := range k.calls {
		if try.Wait != protocol.NoQueue || try.Answer.Op != 'T' {
			continue
		}
		held := slices.ContainsFunc(claims, func(o claim) bool {
			return o.acquire.Sent <= try.Ended && (o.until >= try.Sent || !o.released && o.until+h.Late >= try.Sent)
		})
		awaited := slices.ContainsFunc(k.calls, func(c *Call) bool {
			return c.Op == 'A' && c.Wait != protocol.NoQueue && c.Sent <= try.Ended && c.Ended >= try.Sent
		})
		if !held && !awaited {
			last := lastBefore(claims, try.Sent)
			return finding(BecomesFree, []*Call{last.acquire, last.because, try}, "the key was refused at %.3f s, but it was free from %.3f s on",
				try.Ended.Seconds(), last.until.Seconds())
		}
	}
	return nil
}

// forgottenWaiter looks for an acquire that has stayed open for longer than Late while nobody can have held the key.
func (h *History) forgottenWaiter(k *key) *Finding {
	claims := h.claims(k)
	for _, waiter := range k.calls {
		end := min(waiter.Ended, waiter.Left, h.Now)
		if waiter.Op != 'A' || end-waiter.Sent <= h.Late {
			continue
		}
		free := waiter.Sent
		for _, o := range claims {
			if o.acquire != waiter && o.from <= free+h.Late {
				free = max(free, o.until)
			}
		}
		if end > free+h.Late {
			last := lastBefore(claims, free)
			return finding(ReachesWaiter, []*Call{last.acquire, last.because, waiter}, "an acquire had no answer at %.3f s, but the key was free from %.3f s on",
				end.Seconds(), free.Seconds())
		}
	}
	return nil
}

// lastBefore returns the claim that ended last, up to the given time.
func lastBefore(claims []claim, at time.Duration) (last claim) {
	for _, o := range claims {
		if o.until <= at && o.until >= last.until {
			last = o
		}
	}
	return last
}
