package sim

import (
	"slices"
	"time"

	"github.com/stile-lock/stile/server/internal/core/replication"
)

// While one node is healthy, clients stand still only for a bounded time (edge-cases.md). Each new fault may begin
// another outage, so the time counts from the latest one. A fault that repeats itself counts once.

const (
	// longestStandstill is a failure timeout to notice the fault, two to skip a node, and one for the election.
	longestStandstill = 4 * failureTimeout
	// shortestOutage is longer than a handoff, and than a stall that the defaults tolerate.
	shortestOutage = 800 * time.Millisecond
	// mostOutages is how often one sick node may stop the clients before the back-off keeps the role from it.
	mostOutages = 4
)

// standstill is the state of these checks.
type standstill struct {
	servedAt   Time // when a node last served, or an exception applied
	faultAt    Time // when a fault last began or ended
	activeAt   Time // when a node was last active
	relinkedAt Time // see noteLink
	sick       *sickness
}

// sickness is a lasting fault of one node in an otherwise healthy cluster.
type sickness struct {
	node      *node
	since     Time
	until     Time
	servedAt  Time
	outages   int
	takeovers int // by the sick node
	merges    int // begun since its last takeover
}

// checkStandstill is called by the monitor.
func (s *Sim) checkStandstill() {
	st := &s.standstill
	if s.active() != nil {
		st.activeAt = s.now
	}
	if s.served() || s.mayStandStill() {
		st.servedAt = s.now
	}
	since := max(st.servedAt, st.faultAt)
	if s.now-since > longestStandstill {
		s.fail("no node has served since %v, although one is healthy", since)
	}
}

// mayStandStill reports whether no node is healthy, or one of the manual's exceptions applies.
func (s *Sim) mayStandStill() bool {
	healthy := slices.ContainsFunc(s.alive(), func(n *node) bool { return n.proc.healthy() && !s.mayAwaitPeers(n.proc) })
	// A node without a table waits for an incompatible peer, and for one that it hears and can't dial.
	awaited := slices.ContainsFunc(s.alive(), func(n *node) bool { return n.proc.incompatible || n.proc.shutOut || s.heardOneWay(n) })
	// A node that fetches or merges a table waits for the link.
	slow := slices.ContainsFunc(s.slow, func(until Time) bool { return until > s.now })
	lossy := slices.ContainsFunc(s.alive(), func(n *node) bool { return n.lossUntil > s.now && n.proc.active() })
	return !healthy || awaited || slow || lossy
}

// noteLink is called with each new connection between nodes. An election waits anew for a node that connects again, which
// one that loses packets keeps doing (edge-cases.md, "Longer outages").
func (s *Sim) noteLink(l *link) {
	if s.active() == nil && max(l.from.lossUntil, l.to.lossUntil) > s.now {
		s.standstill.servedAt, s.standstill.relinkedAt = s.now, s.now
	}
}

// healthy reports whether the process could serve. One without a table leaves that to a peer that has one.
func (p *process) healthy() bool {
	s, d := p.s, &p.n.disk
	diskWorks := s.now >= max(d.badUntil, d.slowUntil) && len(d.pending) == 0 && !p.member.Status().CannotPersist
	diskWorks = diskWorks && (!p.stores() || d.tableWorks())
	hasTable := func(n *node) bool { return n.proc.position() != replication.Position{} }
	lacksTable := !hasTable(p.n) && slices.ContainsFunc(s.alive(), func(n *node) bool { return hasTable(n) && n.lossUntil > s.now })
	return diskWorks && !lacksTable && !p.paused && !p.stopping && p.n.lossUntil <= s.now
}

func (s *Sim) heardOneWay(n *node) bool {
	return slices.ContainsFunc(s.nodes, func(o *node) bool {
		return s.refused[s.way(o.id, n.id)] > s.now && s.refused[s.way(n.id, o.id)] <= s.now
	})
}

// checkSickness is called by the monitor. It fails if one sick node stops the clients again and again.
func (s *Sim) checkSickness() {
	sick := s.standstill.sick
	if sick == nil || s.now > sick.until || s.standstill.faultAt > sick.since {
		return
	}
	if !s.served() {
		return
	}
	// Over a link that loses packets, a merge can need any number of attempts (edge-cases.md, "Longer outages").
	mergesAgain := sick.node.lossUntil > s.now && sick.merges > 1
	if s.now-sick.servedAt > shortestOutage && !mergesAgain {
		sick.outages++
		s.count("outages by a sick node")
	}
	sick.servedAt = s.now
	if sick.outages > mostOutages || sick.takeovers > mostOutages {
		s.fail("the sick node n%d has stopped the clients %d times, and has taken over %d times", sick.node.id, sick.outages, sick.takeovers)
	}
}

// noteTakeover is called when a node becomes active without a handoff.
func (s *Sim) noteTakeover(p *process) {
	sick := s.standstill.sick
	if sick != nil && sick.node == p.n {
		sick.takeovers++
		sick.merges = 0
	}
}

// noteMerge is called when a node begins to fetch a table.
func (s *Sim) noteMerge() {
	if sick := s.standstill.sick; sick != nil {
		sick.merges++
	}
}
