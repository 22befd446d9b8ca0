package cluster

import (
	"log/slog"
	"slices"
)

// merging is the state of an active node that has stopped serving to merge the table
// of another active node, of lower priority.
type merging struct {
	with  uint8
	since Time
	heard Time // when the other node was last active, or sent a part of its table
	begun bool // the table is ready for the parts
	done  bool // the last part has come
}

// resolveSplitBrain looks for other active nodes. The one of highest priority merges the tables of
// the others, and they step down. A node that merges steps down only after that, so
// that no changes are lost among three nodes.
func (m *Member) resolveSplitBrain() {
	m.halt = false
	higher, lower := m.otherActives()
	m.higher = higher != nil
	if higher == nil && lower == nil {
		m.splitSince = 0
	} else if m.splitSince == 0 {
		m.splitSince = m.now
	}
	switch {
	case m.merging != nil:
		m.merge()
	case higher != nil && higher.merging == m.cfg.Self+1:
		m.stepDownFor(higher)
	case higher == nil && lower != nil && (lower.via == lower.id || m.now-m.splitSince > m.cfg.FailureTimeout):
		m.log(slog.LevelWarn, "another node is active too: merging its lock table", slog.Int("peer", int(lower.id)))
		m.merging = &merging{with: lower.id, since: m.now}
	}
}

// otherActive is another active node that this one has a live link to, or that a
// standby has a link to.
type otherActive struct {
	id, via uint8
	merging uint8 // as in its heartbeat
}

// otherActives returns an active node of higher priority, preferably one that is
// ready for this node's table, and the next one of lower priority. Either may be nil.
func (m *Member) otherActives() (higher, lower *otherActive) {
	for _, p := range m.peers {
		switch o := m.otherActive(p); {
		case o == nil:
		case p.rank > m.rank && lower == nil:
			lower = o
		case p.rank < m.rank && (higher == nil || o.merging == m.cfg.Self+1):
			higher = o
		}
	}
	return higher, lower
}

func (m *Member) otherActive(p *peer) *otherActive {
	switch {
	case p.mismatch || p.reached == live && p.state.Role != Active:
		return nil
	case p.reached == live:
		return &otherActive{p.id, p.id, p.state.Merging}
	}
	for _, w := range m.peers {
		if w.usable() && w.state.Role != Active {
			if s := w.state.Sees[p.id]; s != 0 {
				return &otherActive{p.id, w.id, s - 1}
			}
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

// halted reports whether the table is frozen. If not, it has it frozen: the table
// must not change before another node merges it.
func (m *Member) halted() bool {
	if m.mode == Freeze {
		return true
	}
	m.halt = true
	return false
}

// stepDownFor makes this node a standby, and sends its changes to the other active node.
func (m *Member) stepDownFor(to *otherActive) {
	if !m.halted() {
		return
	}
	m.stepDown(slog.LevelWarn, m.forkPoint, "another active has higher priority", slog.Int("active", int(to.id)))
	m.do().SendOffer(to.id, to.via, m.known)
}

// receiveOffer notes that a part of another active node's table has come.
func (m *Member) receiveOffer(o *Offer) {
	if o.To != m.cfg.Self {
		m.send(o.To, o)
		return
	}
	m.learn(o.Epoch)
	if g := m.merging; g != nil && g.with == o.From {
		g.heard, g.done = m.now, o.Last
	}
}

// merge waits for the parts of the other table, and then for an epoch above that of
// the other node. A node that can't store one hands off its role before it grants
// anything. One that is about to step down itself needs none.
func (m *Member) merge() {
	g := m.merging
	if m.unconfirmed || m.mode != Freeze {
		return // the table must not change between two parts
	}
	if !g.begun {
		g.begun, g.heard = true, m.now
		m.do().BeginMerge()
		return
	}
	if m.otherActive(m.byID[g.with]) != nil {
		// Its offer begins when it has stepped down. It may be merging the table
		// of a third node until then.
		g.heard = m.now
		return
	}
	if !g.done && m.now-g.heard <= m.cfg.FailureTimeout || m.sawHigherEpoch && !m.cannotPersist && !m.higher {
		return
	}
	m.merging, m.splitSince = nil, m.now
	m.conflicts += uint64(m.do().EndMerge(g.with, m.now-g.since))
	m.awaitStandbys()
	m.log(slog.LevelWarn, "this node stays active", slog.Int("other", int(g.with)), slog.Bool("table_complete", g.done))
}
