package judge

import (
	"fmt"
	"slices"
	"time"
)

// The rules of this file say that something was quick. So that a busy machine causes no finding, they
// don't count the time of its stalls, and their limits are several times what a healthy cluster needs.

const (
	// shortestStandstill is far more than a call needs, and less than the 500 ms for which a failed handoff holds it.
	shortestStandstill = 350 * time.Millisecond
	// longestStandstill allows for a failover of 1.2 s that needs several elections.
	longestStandstill = 5 * time.Second
	// hungDiskNoticed is how long a node waits for its disk before it steps down (docs/troubleshooting.md).
	hungDiskNoticed = 5 * time.Second
	// mostStandstills allows for a failover, a failback, and a few failed tries with a back-off.
	mostStandstills = 5
	// syncTimeout is how long the active node waits for a standby in sync.
	syncTimeout = time.Second
	// mostTakeovers allows for the takeovers after which a node distrusts its own network, and a few with a back-off.
	mostTakeovers = 4
	// mostLateness is how late a lease may end in quorum mode, beyond the time in which no node was active.
	mostLateness = 4 * time.Second
	// replicationDelay is far more than a change needs to reach a standby, whose copy of a lease ends that much later.
	replicationDelay = time.Second
	// takeoverMargin is what each takeover and each merge may add to a lease: two failure timeouts.
	takeoverMargin = 2 * time.Second
	// In sync mode a node writes the clock of its leases so often, and flushes it so often.
	clockWritten, clockFlushed = time.Second, 30 * time.Second
)

// Span is a stretch of time.
type Span struct{ From, To time.Time }

func (s Span) String() string { return fmt.Sprintf("%s to %s", Clock(s.From), Clock(s.To)) }

func (s Span) length() time.Duration { return s.To.Sub(s.From) }

func (s Span) has(t time.Time) bool { return !t.Before(s.From) && t.Before(s.To) }

func (s Span) overlaps(other Span) bool { return !s.From.After(other.To) && !s.To.Before(other.From) }

// within returns the part of a span that is in another one. Its length is negative if there is none.
func (s Span) within(other Span) Span {
	return Span{later(s.From, other.From), earlier(s.To, other.To)}
}

// without returns the length of what the other spans leave of a span. They may overlap.
func (s Span) without(others []Span) time.Duration {
	left := s.length()
	for _, other := range slices.SortedFunc(slices.Values(others), func(a, b Span) int { return a.From.Compare(b.From) }) {
		both := s.within(other)
		if both.length() > 0 {
			left -= both.length()
			s.From = both.To
		}
	}
	return left
}

// AddWait records how long a client has waited for a call that no other caller hinders, with all its retries.
func (r *Record) AddWait(wait Span) {
	if wait.length() >= shortestStandstill {
		add(r, &r.standstills, wait)
	}
}

// spansOf returns the times of events.
func (r *Record) spansOf(events Event) (spans []Span) {
	for _, w := range r.windowsOf(events) {
		spans = append(spans, w.span())
	}
	return spans
}

func (c *checker) checkLiveness() {
	for _, healthy := range c.spansOf(HealthyMajority) {
		c.checkLongStandstills(healthy)
	}
	for _, quiet := range c.spansOf(Quiet) {
		c.checkRepeatedStandstills(quiet)
	}
	for _, slow := range c.windowsOf(SlowLink) {
		c.checkTakeovers(slow)
	}
	c.checkLateLeases()
}

// checkLongStandstills demands that a healthy majority serves its clients, whatever the other nodes do.
func (c *checker) checkLongStandstills(healthy Span) {
	excused := append(c.spansOf(Stall), c.slowMerges()...)
	for _, whole := range c.standstills {
		s := whole.within(healthy)
		limit := longestStandstill
		if c.happened(HungDisk, s.From, s.To) {
			limit += hungDiskNoticed
		}
		if s.without(excused) > limit {
			text := fmt.Sprintf("a client has waited from %v, which is more than %v", s, limit)
			c.find(Finding{Rule: LongStandstill, From: s.From, To: s.To, Text: text}, Overload)
		}
	}
}

// slowMerges returns the times in which a merge has waited for a table to cross a slow link.
func (c *checker) slowMerges() (spans []Span) {
	for _, merge := range c.spansOf(Merge) {
		for _, slow := range c.spansOf(SlowLink) {
			if merge.overlaps(slow) {
				spans = append(spans, merge.within(slow))
			}
		}
	}
	return spans
}

// checkRepeatedStandstills finds a retry that holds all calls and never backs off. Under load a single slow call
// proves nothing, so only the standstills of a quiet cluster count.
func (c *checker) checkRepeatedStandstills(quiet Span) {
	stalls := c.spansOf(Stall)
	var counted []Span
	for _, s := range c.standstills {
		if s.within(quiet).without(stalls) >= shortestStandstill {
			counted = append(counted, s)
		}
	}
	if len(counted) <= mostStandstills {
		return
	}
	text := fmt.Sprintf("a client has waited %d times from %v: %v", len(counted), quiet, counted)
	f := Finding{Rule: ManyStandstills, From: quiet.From, To: quiet.To, Text: text}
	unexplained := slices.DeleteFunc(counted, c.waitsForSlowStandby)
	if len(unexplained) <= mostStandstills {
		c.findUnless(f, SlowStandbyInSync)
		return
	}
	c.find(f, Overload)
}

// SlowStandbyInSync is why each answer in sync mode may be late by up to the sync timeout (docs/internals/edge-cases.md).
const SlowStandbyInSync Cause = "a standby in sync was slow"

func (c *checker) waitsForSlowStandby(s Span) bool {
	short := s.length() < syncTimeout+shortestStandstill
	isSlow := c.happened(SlowLink, s.From, s.To) || c.onlyStandbyStalls(s)
	return c.Mode == Sync && short && isSlow && !c.happened(Merge, s.From, s.To)
}

// onlyStandbyStalls tells a pause of the standby from one of the active node, which leads to a takeover. Without
// another standby, the active node waits for that standby after each return (docs/internals/sync-mode.md 2).
func (c *checker) onlyStandbyStalls(s Span) bool {
	return c.Nodes == 2 && c.happened(Pause, s.From, s.To) && !c.happened(RoleChange, s.From, s.To)
}

// checkTakeovers finds a node that never learns that its own link is at fault. Each of its takeovers is a split brain.
func (c *checker) checkTakeovers(slow Window) {
	var takeovers []string
	for _, term := range c.terms {
		if term.Elected && slow.has(term.Node) && slow.span().has(term.From) {
			takeovers = append(takeovers, Clock(term.From))
		}
	}
	if len(takeovers) > mostTakeovers {
		text := fmt.Sprintf("the nodes %v have taken over %d times from %v: %v", slow.Nodes, len(takeovers), slow.span(), takeovers)
		c.find(Finding{Rule: ManyTakeovers, From: slow.From, To: slow.To, Text: text}, Overload)
	}
}

// checkLateLeases demands that a lease ends late only by the time in which no node was active (docs/guarantees.md).
// A client stands still for at least that time.
func (c *checker) checkLateLeases() {
	unserved := slices.Concat(c.standstills, c.spansOf(Stall))
	found := map[uint64]bool{}
	for _, l := range c.looks {
		g := c.byToken[l.Token]
		if g == nil || !g.Abandoned || found[g.Token] {
			continue
		}
		held := Span{g.Got, l.Sent}
		late := held.without(unserved) - g.Lease
		margin := c.marginOfLease(Span{g.Asked, l.Done})
		if late > margin {
			found[g.Token] = true
			f := about(LateLease, g, l.Done, "%v, although %v has ended %v earlier, not counting outages; the margin is %v",
				l, g, late.Round(time.Millisecond), margin.Round(time.Millisecond))
			c.find(f, 0)
		}
	}
}

// marginOfLease returns how late a lease may end, beyond the time in which no node was active.
func (c *checker) marginOfLease(held Span) time.Duration {
	if c.Mode == Quorum {
		return mostLateness
	}
	margin := replicationDelay
	if c.happened(Overload, held.From, held.To) {
		margin = mostLateness
	}
	margin += c.marginOfRestarts(held)
	changes := c.takeoversAndMerges(held)
	if changes == 0 {
		return margin
	}
	// Only now does it matter how late the grant has reached a standby.
	for _, slow := range c.spansOf(SlowLink) {
		if slow.has(held.From) {
			margin += slow.within(held).length()
		}
	}
	return margin + time.Duration(changes)*takeoverMargin
}

// marginOfRestarts returns how much a lease may gain because all nodes have read it from their disks.
func (c *checker) marginOfRestarts(held Span) (margin time.Duration) {
	for _, outage := range c.windowsOf(Outage) {
		switch {
		case c.Mode != Sync || !outage.span().overlaps(held):
		case outage.Event&PowerCut != 0:
			margin += clockFlushed
		default:
			margin += clockWritten
		}
	}
	return margin
}

func (c *checker) takeoversAndMerges(during Span) int {
	takeovers := 0
	for _, term := range c.terms {
		if during.has(term.From) {
			takeovers++
		}
	}
	// A node that merges often leaves lines out of its log, but each split ends with a merge.
	return takeovers + max(c.count(Merge, during), c.count(Split, during))
}

func (c *checker) count(event Event, during Span) (count int) {
	for _, s := range c.spansOf(event) {
		if s.overlaps(during) {
			count++
		}
	}
	return count
}
