package judge

import (
	"fmt"
	"slices"
	"time"
)

// justThen is how far apart an event and a line may be that belong together, unless the machine
// stalls: a change waits for replication, and a line for its writer and for the test's reader.
const justThen = 750 * time.Millisecond

// EndingUnreplicated is why two nodes may each record the end of one grant
// (docs/internals/edge-cases.md).
const EndingUnreplicated Cause = "the first ending may have reached no other node"

// checkLines compares the audit logs and the history with what the callers saw (docs/accounts.md).
func (c *checker) checkLines() {
	recordKeys := map[string]bool{}
	for _, o := range c.onces {
		recordKeys[o.Key] = true
	}
	// The release of a resumed lock makes its claim a record (SPEC.md 13.22).
	for _, r := range c.resumes {
		recordKeys[r.claimKey()] = true
	}
	for _, g := range c.grants {
		if g.Record {
			recordKeys[g.Key] = true
		}
	}
	// Each answer of /history repeats earlier ones, so an entry is judged when it is first seen.
	judged := map[Line]bool{}
	for _, l := range c.allLines() {
		same := l
		same.Seen = time.Time{}
		if l.Event == "grant" && !judged[same] {
			judged[same] = true
			c.checkEnding(l, recordKeys[l.Key])
		}
	}

	c.checkOneEnding(c.lines)
	for _, listing := range c.listings {
		c.checkOneEnding(listing)
	}
	c.checkMissingLines()
}

func (c *checker) allLines() []Line { return slices.Concat(c.lines, slices.Concat(c.listings...)) }

// checkEnding compares one line with the grants of its key.
func (c *checker) checkEnding(l Line, mayBeRecord bool) {
	g := c.byToken[l.Token]
	if g != nil && (g.Key != l.Key || g.Value != l.Value) {
		c.find(about(WrongValue, g, l.Seen, "%v with the value %q, but that is %v with %q", l, l.Value, g, g.Value), 0)
	}
	// The test breaks only the locks that it marks, and with a quorum no two nodes are active.
	marked := g != nil && g.SoftlyBroken
	impossible := l.Ended == "broken" && !marked || l.Ended == "done" && !mayBeRecord ||
		c.Mode == Quorum && (l.Uncertain || l.Ended == "lost-in-merge")
	if impossible {
		c.find(Finding{Rule: WrongEnding, From: l.Seen, To: l.Seen, Text: fmt.Sprintf("%v, uncertain: %v", l, l.Uncertain)}, 0)
		return
	}
	// A record holds its key after the line that ends its lock.
	becameRecord := g != nil && g.Record && l.Ended == "done"
	if l.Uncertain || becameRecord {
		return
	}

	// A grant ends before the next one of its key does. So this also finds the line of a grant
	// that was never committed, which no caller knows.
	for _, held := range c.byKey[l.Key] {
		endsIt := held.Token == l.Token || held.Permits == 0 && held.Token != 0 && held.Token < l.Token
		if endsIt && held.until().After(l.Seen) {
			f := about(EarlyEnding, held, l.Seen, "%v, in spite of %v", l, held)
			c.findUnless(f, c.causeOfLoss(held.granting(), f.span()))
			return
		}
	}
	switch {
	case g == nil:
	case g.Cancelled && (l.Ended == "cancelled" || l.Ended == "expired"):
	case !g.Released.IsZero() && l.Ended != "released":
		f := about(WrongEnding, g, later(l.Seen, g.Released), "%v, but the release of %v was confirmed", l, g)
		// What was lost is the release, or the ending that the line tells of.
		ending := g.releasing()
		ending.From = earlier(ending.From, l.Seen.Add(-justThen))
		c.findUnless(f, c.causeOfLoss(ending, f.span()))
	case g.Abandoned && l.Ended != "expired":
		f := about(WrongEnding, g, l.Seen, "%v, but nobody released %v", l, g)
		c.findUnless(f, c.causeOfLoss(g.granting(), f.span()))
	}
}

// checkOneEnding demands one line for a token, in all audit logs or in one answer of /history.
func (c *checker) checkOneEnding(lines []Line) {
	firsts := map[uint64]Line{}
	for _, l := range lines {
		if l.Event != "grant" || l.Uncertain || l.Ended == "lost-in-merge" {
			continue
		}
		first, twice := firsts[l.Token]
		if !twice {
			firsts[l.Token] = l
			continue
		}
		f := Finding{Rule: TwoEndings, From: first.Seen.Add(-justThen), To: l.Seen, Text: fmt.Sprintf("%v, and %v", first, l)}
		switch {
		case c.Mode == Quorum:
			c.find(f, 0)
		case l.Source == History:
			// An entry is read long after it was made, so any earlier loss may have caused it.
			f.From = time.Time{}
			c.find(f, Split|Outage|Crash|Stall)
		case c.unreplicated(first), c.unreplicated(l) && l.Seen.Sub(first.Seen) < justThen: // either may be the older one
			c.findUnless(f, EndingUnreplicated)
		default:
			c.find(f, Stall)
		}
	}
}

// unreplicated reports whether the change that a line tells of may have reached no other node.
func (c *checker) unreplicated(l Line) bool {
	return slices.ContainsFunc(c.windows, func(w Window) bool {
		return slices.Contains(w.Nodes, l.Node) && w.overlaps(Unreplicated, l.Seen.Add(-justThen), l.Seen.Add(justThen))
	})
}

// checkMissingLines demands a line for each confirmed release, and for each lock that was held at a stop.
func (c *checker) checkMissingLines() {
	events := map[string]map[uint64]bool{"grant": {}, "held": {}}
	for _, l := range c.lines {
		if l.Event == "dropped" {
			return // the log says itself that it is not complete
		}
		if events[l.Event] != nil {
			events[l.Event][l.Token] = true
		}
	}
	for _, g := range c.grants {
		if g.HeldAtAStop && !events["held"][g.Token] {
			c.find(about(NoHeldLine, g, g.until(), "%v", g), Stall)
		}
		// The line of a record was written long before its release.
		if !g.Released.IsZero() && !g.Record && !events["grant"][g.Token] {
			f := about(NoEnding, g, g.Released.Add(justThen), "%v was released by %s", g, Clock(g.Released))
			f.From = g.ReleaseSent.Add(-justThen)
			c.find(f, c.withoutQuorum(Split|Outage)|Crash|RoleChange|Stall)
		}
	}
}
