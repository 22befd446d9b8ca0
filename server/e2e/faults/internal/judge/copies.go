package judge

import (
	"slices"
	"time"
)

// The methods of this file tell which nodes certainly had a change. They use what the nodes have shown to the test, and
// no estimate of how long replication takes, so they are as true on a busy machine.

// change is what a caller has had confirmed: a grant with its renewals, a release, a record or a soft break.
type change struct {
	Span         // from before the first request until after the last answer
	key   string // empty if the rule doesn't know it
	token uint64 // of the grant that was made or released; 0 if the rule doesn't know it
	grant *Grant // if the change is that grant, and nothing more

	isRelease bool
}

// granting is the change that lets a caller count on a grant.
func (g *Grant) granting() change {
	if g.Renewed.IsZero() {
		return change{Span: Span{g.Asked, g.Got}, key: g.Key, token: g.Token, grant: g}
	}
	return change{Span: Span{g.Asked, g.Renewed}, key: g.Key, token: g.Token}
}

// releasing is the confirmed release of a grant.
func (g *Grant) releasing() change {
	return change{Span: Span{g.ReleaseSent, g.Released}, key: g.Key, token: g.Token, isRelease: true}
}

// Copy says that a node has listed a grant.
type Copy struct {
	Node  int
	Grant *Grant
	Seen  time.Time // after the answer
}

// AddCopy records that a node has listed a grant.
func (r *Record) AddCopy(c Copy) { add(r, &r.copies, c) }

// had reports whether a node certainly had a change when an event began.
func (r *Record) had(node int, ch change, event time.Time) bool {
	return r.hasListed(node, ch, event) || r.wasInSync(node, ch, event)
}

// hasListed also counts the listing of a later grant, because a standby applies the changes in their order.
func (r *Record) hasListed(node int, ch change, event time.Time) bool {
	return slices.ContainsFunc(r.copies, func(c Copy) bool {
		proves := c.Grant == ch.grant || ch.To.Before(c.Grant.Asked)
		return c.Node == node && proves && c.Seen.Before(event) && !r.endedWithin(node, Span{c.Seen, event})
	})
}

// wasInSync reports whether the active node had to wait for a node before it confirmed a change.
func (r *Record) wasInSync(node int, ch change, event time.Time) bool {
	return slices.ContainsFunc(r.windowsOf(InSync), func(seen Window) bool {
		if !seen.has(node) || seen.To.After(ch.From) || seen.To.After(event) {
			return false
		}
		// A new active node chooses anew which standbys are in sync. After the event, a change is one of the
		// old active node, which has waited, or of a new one, which has the change itself.
		sameTerm := Span{seen.From, earlier(ch.To, event)}
		newTerm := slices.ContainsFunc(r.terms, func(t Term) bool { return sameTerm.has(t.From) })
		dropped := r.happenedTo(node, OutOfSync, Span{seen.From, ch.To})
		return !newTerm && !dropped && !r.endedWithin(node, Span{seen.From, event})
	})
}

// endedWithin reports whether a process of the node has begun to end within a span.
func (r *Record) endedWithin(node int, s Span) bool {
	return slices.ContainsFunc(r.windows, func(w Window) bool {
		return w.Event&(Crash|Stop) != 0 && w.has(node) && s.has(w.From)
	})
}
