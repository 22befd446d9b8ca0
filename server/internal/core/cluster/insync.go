package cluster

import (
	"log/slog"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// awaitStandbys counts all live standbys as in sync, if none is. It is called when they
// need a new table, after a promotion or a merge. Answers then wait until they have it,
// for a sync timeout at most. Otherwise clients would be told of changes that only this
// node has.
func (m *Member) awaitStandbys() {
	if !m.cfg.Sync || m.inSync != 0 {
		return
	}
	for _, p := range m.peers {
		p.behind = 0
		if p.usable() && !p.state.Stopping {
			m.inSync |= bit(p.id)
		}
	}
	m.logNone()
}

func (m *Member) logNone() {
	if m.inSync == 0 {
		m.log(slog.LevelWarn, "no standby in sync: changes are lost if this node fails")
	}
}

// appliedBy is the position that the peer is known to have applied, 0 if it does not have
// the table of this term yet.
func (m *Member) appliedBy(p *peer) uint64 {
	if p.feeding == 0 || p.acked.Term != m.term.epoch {
		return 0
	}
	return p.acked.Pos
}

// commit releases the answers that the standbys in sync have applied.
func (m *Member) commit() {
	if c := m.commitPosition(); c != m.committed {
		m.committed = c
		m.actions.Committed(c)
	}
}

// commitPosition is the position up to which changes may be answered.
func (m *Member) commitPosition() uint64 {
	if !m.cfg.Sync || m.role != contract.Active {
		return 1<<64 - 1
	}
	c := uint64(1<<64 - 1)
	for _, p := range m.peers {
		if m.inSync&bit(p.id) != 0 {
			c = min(c, m.appliedBy(p))
		}
	}
	return c
}

// noteBehind notes since when each peer has lacked a record. It returns the peers
// that lack none, or that have just applied such a record within the sync timeout.
func (m *Member) noteBehind() (keepUp uint16) {
	if m.term.unconfirmed {
		return 0
	}
	at := m.Position().Pos
	for _, p := range m.peers {
		applied := m.appliedBy(p)
		all := applied >= at && p.usable()
		if all || p.behind != 0 && applied >= p.target && m.now-p.behind <= m.cfg.SyncTimeout {
			keepUp |= bit(p.id)
		}
		switch {
		case all:
			p.behind = 0
		case p.behind == 0 || applied >= p.target:
			p.behind, p.target = m.now, at
		}
	}
	return keepUp
}

// keepInSync drops standbys that lag for longer than the sync timeout, and adds
// those that keep up.
//
// A standby that was dropped is added as soon as it keeps up, unless it is onProbation.
func (m *Member) keepInSync(keepUp uint16) {
	if !m.cfg.Sync || m.term.unconfirmed {
		return
	}
	members := m.inSync
	for _, p := range m.peers {
		ok := p.usable() && !p.state.Stopping
		lags := p.behind != 0 && m.now-p.behind > m.cfg.SyncTimeout
		if lags || !ok {
			p.troubledAt = m.now
			p.drops.BeginTrial(m.now)
		}
		switch in := members&bit(p.id) != 0; {
		case in && (lags || p.reached == gone || p.state.Stopping):
			members &^= bit(p.id)
			p.drops.Fail(m.now)
			m.log(slog.LevelWarn, "standby no longer in sync", slog.Int("peer", int(p.id)))
		case members != 0 && m.onProbation(p):
		case !in && ok && keepUp&bit(p.id) != 0:
			members |= bit(p.id)
			m.log(slog.LevelInfo, "standby in sync", slog.Int("peer", int(p.id)))
		}
	}
	if members != m.inSync {
		m.inSync = members
		m.logNone()
	}
}

// onProbation reports whether the standby has hung so often that it must keep up for longer before it is in sync again.
// Each hang of a standby in sync delays the answers by a sync timeout. This applies only while another standby is in
// sync, because a delay is better than a change that only one node has.
func (m *Member) onProbation(p *peer) bool {
	failures := p.drops.Failures(m.now) + p.failbacks.Failures(m.now)
	return failures >= 2 && m.now-p.troubledAt < contract.Doubled(m.cfg.FailureTimeout, failures-1)
}
