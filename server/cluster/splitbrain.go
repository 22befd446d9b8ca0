package cluster

import (
	"log/slog"
	"slices"
)

// split is what an active node knows of other active nodes.
type split struct {
	since   Time // since when one has been seen, 0 if none is
	higher  bool // one of them has higher priority
	merging *merging
}

// merging is the state of two active nodes that have met. Both stop serving, and the one of
// higher priority fetches the changes of the other. That one stays active until they have all
// arrived. So whatever interrupts a merge leaves two active nodes, which merge again.
type merging struct {
	with  *peer
	since Time
	heard Time   // when the last part, or the last Fetch, came
	begun bool   // the table stands still
	offer uint64 // the id of the offer under way, 0 if there is none
	parts uint32 // how many of it have arrived
	done  bool   // all have

	// Of the node that fetches.
	fetchAt Time // when the next Fetch is due
	stalled Time // when it last reported a stall

	// Of the node that offers.
	via       uint8     // the peer that the last Fetch came from
	stalls    int       // reported in a row, without a part between them
	stalledAt [2]uint64 // the offer and the parts that the last of them named
}

// A slow network may deliver no part for a failure timeout, and then go on. After lostPart such stalls in
// a row a part counts as lost, and the offer begins again. After maxStalls its node steps down all the
// same: a network that drops large packets must not stop both nodes for ever.
const (
	lostPart  = 2
	maxStalls = 3
)

// resolveSplitBrain looks for other active nodes. The one of highest priority merges the tables of
// the others, one at a time. A node that fetches changes offers its own only after that, so that
// none are lost among three nodes.
func (m *Member) resolveSplitBrain() {
	var lower *peer
	m.split.higher = false
	for _, p := range m.peers {
		switch {
		case m.pathToActive(p) == nil:
		case p.rank < m.rank:
			m.split.higher = true
		case lower == nil:
			lower = p
		}
	}
	if !m.split.higher && lower == nil {
		m.split.since = 0
	} else if m.split.since == 0 {
		m.split.since = m.now
	}
	switch g := m.split.merging; {
	case g == nil:
		if !m.split.higher && lower != nil && (lower.reached == live || m.now-m.split.since > m.cfg.FailureTimeout) {
			m.log(slog.LevelWarn, "another node is active too: merging its lock table", slog.Int("peer", int(lower.id)))
			m.split.merging = &merging{with: lower, since: m.now}
		}
	case m.term.unconfirmed || m.answers.mode != Freeze:
	case !g.begun:
		g.begun, g.heard = true, m.now
		m.do().BeginMerge()
	case g.with.rank > m.rank:
		m.fetchChanges(g)
	default:
		m.offerChanges(g)
	}
}

// pathToActive returns the peer itself if it is active and has a live link, or else a standby
// that sees it active. It returns nil if the peer is not known to be active.
func (m *Member) pathToActive(p *peer) *peer {
	switch {
	case p.mismatch || p.reached == live && p.state.Role != Active:
		return nil
	case p.reached == live:
		return p
	}
	for _, w := range m.peers {
		if w.usable() && w.state.Role != Active && w.state.Sees&bit(p.id) != 0 {
			return w
		}
	}
	return nil
}

// activeComing reports whether a link to another active node is about to be live.
func (m *Member) activeComing() bool {
	return slices.ContainsFunc(m.peers, func(p *peer) bool {
		return p.reached != live && (p.in.up || p.out.up) && m.now-p.upAt <= m.cfg.FailureTimeout &&
			p.known && p.state.Role == Active && !p.mismatch
	})
}

// fetchChanges asks for the other node's changes for as long as that one is active. It may be
// merging the table of a third node first.
func (m *Member) fetchChanges(g *merging) {
	switch via := m.pathToActive(g.with); {
	case via != nil:
		m.sendFetch(g, via)
	case !g.done && g.with.reached != live && m.now-g.heard <= m.cfg.FailureTimeout:
		// The link may come back.
	case m.epochs.tokens.overtaken && !m.epochs.cannotPersist && !m.split.higher:
		// Tokens must go on above those of the other node. A node that can't store an epoch
		// hands off its role before it grants anything; one that steps down next needs none.
	default:
		m.endMerge(g)
	}
}

// sendFetch sends a Fetch after each part, and repeats it with each heartbeat, as it may be lost.
func (m *Member) sendFetch(g *merging, via *peer) {
	if m.now < g.fetchAt {
		return
	}
	g.fetchAt = m.now + m.cfg.Heartbeat
	f := &Fetch{From: m.cfg.Self, To: g.with.id, Offer: g.offer, Parts: g.parts, Done: g.done}
	if m.now-max(g.heard, g.stalled, m.resumedAt) > m.cfg.FailureTimeout {
		f.Stalled, g.stalled = true, m.now
	}
	m.send(via.id, f)
}

// receiveOffer merges the next part of an offer, or passes on one for another node.
func (m *Member) receiveOffer(o *Offer) {
	if o.To != m.cfg.Self {
		m.do().Relay(o)
		return
	}
	m.learn(o.Epoch)
	g := m.split.merging
	if g == nil || g.with.id != o.From || !g.begun {
		return
	}
	g.heard = m.now
	if o.Seq == 0 && o.ID > g.offer {
		if g.offer != 0 {
			m.do().BeginMerge()
		}
		g.offer, g.parts, g.done = o.ID, 0, false
	}
	// After a lost part nothing fits, so the offer stalls and begins again.
	if o.ID == g.offer && o.Seq == g.parts && m.do().MergePart(o) {
		g.parts, g.done, g.fetchAt = g.parts+1, o.Last, m.now
	}
}

// receiveFetch notes what an active node of higher priority has of this node's changes, or passes
// on a Fetch for another node.
func (m *Member) receiveFetch(via *peer, f *Fetch) {
	if f.To != m.cfg.Self {
		m.send(f.To, f)
		return
	}
	from := m.byID[f.From]
	if m.role != Active || from == nil || from.rank > m.rank || m.pathToActive(from) == nil {
		return
	}
	if m.split.merging == nil {
		m.log(slog.LevelWarn, "another node is active too: sending it the changes of this one", slog.Int("peer", int(from.id)))
		m.split.merging = &merging{with: from, since: m.now}
	}
	g := m.split.merging
	if g.with != from {
		return
	}
	g.heard, g.via = m.now, via.id
	switch {
	case g.offer == 0:
	case f.Offer == g.offer && (f.Done || !f.Stalled):
		g.parts, g.done = f.Parts, f.Done
	case f.Stalled:
		if at := [2]uint64{f.Offer, uint64(f.Parts)}; at != g.stalledAt {
			g.stalls, g.stalledAt = 0, at
		}
		if g.stalls++; g.stalls == lostPart || f.Parts == 0 { // then nothing is sent in vain
			g.offer = 0
		}
	case g.parts > 0:
		g.offer = 0 // the other node has begun another merge
	}
}

// offerChanges sends this node's changes, and steps down when they have arrived.
func (m *Member) offerChanges(g *merging) {
	switch to := slog.Int("active", int(g.with.id)); {
	case g.done:
		m.stepDown(slog.LevelWarn, m.term.forkPoint, "another active has higher priority", to)
	case g.stalls >= maxStalls:
		m.stepDown(slog.LevelError, m.term.forkPoint, "another active has higher priority; the changes of this one don't reach it, and are lost: check the MTU of the network", to)
	case m.now-g.heard > m.cfg.FailureTimeout:
		m.endMerge(g)
	case g.offer == 0:
		m.beat++ // rises with the clock, so a later offer has a greater id
		g.offer, g.parts = m.beat, 0
		m.do().SendOffer(g.via, Part{From: m.cfg.Self, To: g.with.id, ID: g.offer, Epoch: m.epochs.known})
	}
}

// endMerge lets the table serve again.
func (m *Member) endMerge(g *merging) {
	m.split.merging, m.split.since = nil, m.now
	rows, conflicts := m.do().EndMerge(m.now - g.since)
	m.counts.conflicts += uint64(conflicts)
	m.awaitStandbys()
	level, text := slog.LevelWarn, "merged another active node's lock table"
	if !g.done {
		text = "merge interrupted"
	} else if conflicts == 0 {
		level = slog.LevelInfo
	}
	m.log(level, text, slog.Int("peer", int(g.with.id)), slog.Int("rows", rows), slog.Int("keys_held_on_both_sides", conflicts))
}
