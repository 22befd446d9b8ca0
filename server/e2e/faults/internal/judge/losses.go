package judge

import (
	"slices"
	"time"
)

// Cause says why the guarantees allow what would otherwise be a finding.
type Cause string

// Without a quorum a confirmed change may be lost for these causes, and for no other (docs/guarantees.md).
const (
	EveryCopyEnded      Cause = "every copy ended" // in async mode
	EveryDiskLost       Cause = "every node with the change lost its disk"
	ReleaseNotFlushed   Cause = "the power failed just after a release"
	AnsweredBeforeMerge Cause = "split brain, and one side answered before the merge"
	GrantedOnBothSides  Cause = "split brain, and the other side granted the key"
)

// causeOfLoss returns why an answer may contradict a change, or "" if it must not.
func (c *checker) causeOfLoss(ch change, answer Span) Cause {
	if c.Mode == Quorum {
		return ""
	}
	for _, end := range c.windowsOf(Crash | Stop | Outage) {
		cause := c.causeAtEnd(end, ch)
		if cause != "" && end.between(ch, answer) && c.endsEveryCopy(end, ch) {
			return cause
		}
	}
	for _, split := range c.windowsOf(Split) {
		switch {
		case !split.between(ch, answer), c.bothSidesHad(split, ch):
		case split.span().overlaps(answer):
			return AnsweredBeforeMerge
		case c.otherSideGranted(split, ch):
			return GrantedOnBothSides
		}
	}
	return ""
}

// flushesRelease is far more than a node needs to flush a release, also with a slow disk.
const flushesRelease = time.Second

// causeAtEnd returns why a change may be lost when the last processes end that have it, or "" if a disk must keep it.
// No fault keeps a node away for as long as its peers wait for it.
func (c *checker) causeAtEnd(end Window, ch change) Cause {
	isRecent := end.From.Sub(ch.To) < flushesRelease || c.happened(Stall, ch.To, end.From)
	switch {
	case c.Mode == Async:
		return EveryCopyEnded
	case end.Event&LostDisk != 0:
		return EveryDiskLost
	case end.Event&PowerCut != 0 && ch.isRelease && isRecent:
		return ReleaseNotFlushed
	}
	return ""
}

// between reports whether an event may have come after a change and before an answer.
func (w Window) between(ch change, answer Span) bool {
	return !ch.From.After(w.To) && !answer.To.Before(w.From)
}

// endsEveryCopy reports whether the processes that have ended may have been the only ones with a change.
func (c *checker) endsEveryCopy(end Window, ch change) bool {
	if end.Event&Outage != 0 {
		return true
	}
	// A node that stops hands its table to a standby, unless the machine is too busy for that.
	orderly := end.Event&Crash == 0 && !c.happened(Stall|Overload, end.From, end.To)
	if orderly || !c.wasActive(end.Nodes, Span{ch.From, end.To}) {
		return false
	}
	for node := 1; node <= c.Nodes; node++ {
		if !end.has(node) && c.had(node, ch, end.From) {
			return false
		}
	}
	return true
}

// bothSidesHad reports whether a change had reached both nodes before they lost each other. That they were in sync
// proves nothing here: the active node goes on without a silent standby at about the time when that standby takes over.
func (c *checker) bothSidesHad(split Window, ch change) bool {
	lacks := func(node int) bool { return !c.hasListed(node, ch, split.From) }
	return ch.To.Before(split.From) && !slices.ContainsFunc(split.Nodes, lacks)
}

// longestLease is how long a grant that no caller knows can block a contended key.
const longestLease = 30 * time.Second

// otherSideGranted reports whether the key of a change had another holder during a split.
func (c *checker) otherSideGranted(split Window, ch change) bool {
	byGrant := slices.ContainsFunc(c.byKey[ch.key], func(g *Grant) bool {
		// A node knows nothing of a release that it has not received.
		held := Span{g.Asked, later(g.Got, later(g.LeaseEnd, g.Released))}
		if !g.Released.IsZero() && c.bothSidesHad(split, g.releasing()) {
			return false
		}
		return g != ch.grant && ofOtherTerms(g.Token, ch.token) && held.overlaps(split.span())
	})
	// Only the audit logs tell of a grant whose answer was lost, and only when that grant ends.
	mayEnd := Span{split.From, split.To.Add(longestLease)}
	byLine := slices.ContainsFunc(c.lines, func(l Line) bool {
		unknown := l.Event == "grant" && c.byToken[l.Token] == nil
		return unknown && l.Key == ch.key && ofOtherTerms(l.Token, ch.token) && mayEnd.has(l.Seen)
	})
	return byGrant || byLine
}

// sequenceBits are the bits of a token below its epoch and its node (priority-failover.md 4).
const sequenceBits = 28

// ofOtherTerms reports whether two tokens may be of different terms. The token 0 is not known.
func ofOtherTerms(a, b uint64) bool { return a == 0 || b == 0 || a>>sequenceBits != b>>sequenceBits }

// causeOfWrongOrder returns why a grant may have a lower token than an earlier one, or "" if it must not.
func (c *checker) causeOfWrongOrder(g *Grant) Cause {
	if c.Mode != Quorum && c.happened(Split, g.Asked, g.Got) {
		return AnsweredBeforeMerge
	}
	return ""
}
