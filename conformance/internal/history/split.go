package history

import (
	"slices"
	"time"
)

// Split is a time in which partitions may keep several nodes active, each with its own table (SPEC.md 12.6). It costs a
// cluster with a quorum nothing.
type Split struct {
	// From is just before the first cut. By Until the nodes have merged after the last one.
	From, Until time.Duration
}

func (s Split) covers(c *Call) bool { return c.Ended >= s.From && c.Sent <= s.Until }

func (h *History) splits() []Split {
	if h.Quorum {
		return nil
	}
	return h.Splits
}

// oneSided reports whether only the node of a call may know its change during the split.
func (h *History) oneSided(c *Call, s Split) bool {
	return c.Ended >= s.From-h.Replicated && c.Sent <= s.Until
}

// splitSince returns the start of the split during which a call was open, or Never. Each side has tokens of its own
// from then on (SPEC.md 8.1).
func (h *History) splitSince(c *Call) time.Duration {
	for _, s := range h.splits() {
		if s.covers(c) {
			return s.From
		}
	}
	return Never
}

// mayLack reports whether the node of a call may not have known of a grant, or of a renewal of it.
func (h *History) mayLack(c *Call, g *grant) bool {
	for _, s := range h.splits() {
		elsewhere := func(change *Call) bool {
			return (change == g.Call || change.renews()) && change.Node != c.Node && h.oneSided(change, s)
		}
		if s.covers(c) && (elsewhere(g.Call) || slices.ContainsFunc(g.later, elsewhere)) {
			return true
		}
	}
	return false
}

// evicted returns from when a split may have given the key of a grant to another holder, or Never. As after a pause, an
// outdated copy of a share may evict a share.
func (h *History) evicted(k *key, g *grant) time.Duration {
	for _, s := range h.splits() {
		if g.Sent <= s.Until && (g.Share > 0 || h.contested(k, s) && !wins(k, g, s)) {
			return s.From
		}
	}
	return Never
}

// contested reports whether a node may have granted the key without knowing of a change that another node had made.
func (h *History) contested(k *key, s Split) bool {
	granting, changing := false, map[int]bool{}
	for _, c := range k.calls {
		mayGrant := c.Op == 'A' && (c.Granted() || c.Answer.Op == 0)
		if mayGrant && s.covers(c) {
			granting = true
		}
		if (mayGrant || c.Token != 0) && h.oneSided(c, s) {
			changing[c.Node] = true
		}
	}
	return granting && len(changing) > 1
}

// wins reports whether no other grant of the split can have a greater token, so that every merge must keep this one.
func wins(k *key, g *grant, s Split) bool {
	return !slices.ContainsFunc(k.calls, func(c *Call) bool {
		unknown := c.Op == 'A' && c.Answer.Op == 0
		return s.covers(c) && (unknown || c.Granted() && c.Answer.Token > g.Answer.Token)
	})
}
