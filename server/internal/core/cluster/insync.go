package cluster

import (
	"fmt"
	"log/slog"
	"slices"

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
			p.inSyncFrom, p.leavingSince = m.Position().Pos, 0
		}
	}
	m.logNone()
}

func (m *Member) logNone() {
	if m.inSync == 0 && len(m.peers) > 0 {
		m.log(slog.LevelWarn, "no standby in sync: only this node has the changes")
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
		if p.behind != 0 && applied >= p.target && applied != 0 {
			p.delays.note(max(p.behind, p.hasTableSince, m.resumedAt), m.now)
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

// timeAnswer takes the time of a heartbeat that the peer has just echoed. A standby does that at once.
func (m *Member) timeAnswer(p *peer, sent Time) {
	if m.role == contract.Active && p.state.Role != contract.Active && sent > max(m.term.began, m.resumedAt, p.upAt) {
		p.delays.note(sent, m.now)
	}
}

// keepInSync drops the standbys that would delay the answers, and adds those that keep up (sync-mode.md 2).
func (m *Member) keepInSync(keepUp uint16) {
	if !m.cfg.Sync || m.term.unconfirmed {
		return
	}
	before := m.inSync
	for _, p := range m.peers {
		ok := p.usable() && !p.state.Stopping
		if m.lags(p) || !ok {
			p.troubledAt = m.now
			p.drops.BeginTrial(m.now)
		}
		switch {
		case m.inSync&bit(p.id) != 0:
			m.considerDropping(p)
		case !ok:
			p.delays.prolong(m.now)
		case m.inSync != 0 && m.onProbation(p), m.holdsOthersUp(p), m.mayHang(p):
		case keepUp&bit(p.id) != 0:
			m.inSync |= bit(p.id)
			p.inSyncFrom, p.leavingSince = m.Position().Pos, 0
			m.log(slog.LevelInfo, "standby in sync", slog.Int("peer", int(p.id)))
		}
	}
	if m.inSync != before {
		m.logNone()
	}
}

// considerDropping is for a standby in sync.
func (m *Member) considerDropping(p *peer) {
	stalls := m.lags(p) || p.reached == gone && !p.died()
	unwanted := stalls || p.reached == gone || p.state.Stopping || m.holdsOthersUp(p) || m.mayHang(p)
	m.noteLeaving(p, unwanted || m.fallsSilent(p))
	if !unwanted || !m.mayLeaveOut(p) {
		return
	}
	if stalls {
		p.delays.note(m.now-longestDelay, m.now)
	}
	m.inSync &^= bit(p.id)
	p.drops.Fail(m.now)
	m.log(slog.LevelWarn, "standby no longer in sync", slog.Int("peer", int(p.id)))
}

func (m *Member) lags(p *peer) bool { return p.behind != 0 && m.now-p.behind > m.cfg.SyncTimeout }

// holdsOthersUp reports whether the standby is slow, and another one in sync is not.
func (m *Member) holdsOthersUp(p *peer) bool {
	isQuick := func(other *peer) bool {
		return m.inSync&bit(other.id) != 0 && other.usable() && other.leavingSince == 0 && !other.delays.slow(m.now)
	}
	return m.exchangesStanding(p) && p.delays.slow(m.now) && slices.ContainsFunc(m.peers, isQuick)
}

// mayHang reports whether the standby lags, and may be waiting for its disk to store an epoch.
func (m *Member) mayHang(p *peer) bool {
	return m.exchangesStanding(p) && p.state.CannotPersist && p.behind != 0 && m.now-p.behind > harmlessDelay
}

func (m *Member) slowProblems(p *peer) []string {
	if m.role != contract.Active || !m.exchangesStanding(p) || !p.usable() || !p.delays.lasts(m.now) {
		return nil
	}
	effect := "it is not in sync"
	if m.inSync&bit(p.id) != 0 {
		effect = "answers are late, and single tries can fail"
	}
	const text = "node %d (%s) often takes more than 100 ms to answer, so %s: check its load, and the network between the nodes"
	return []string{fmt.Sprintf(text, p.id, m.Addr(p.id), effect)}
}

// onProbation reports whether the standby has hung so often that it must keep up for longer before it is in sync again.
// Each hang of a standby in sync delays the answers by a sync timeout. This applies only while another standby is in
// sync, because a delay is better than a change that only one node has.
func (m *Member) onProbation(p *peer) bool {
	failures := p.drops.Failures(m.now) + p.failbacks.Failures(m.now)
	return failures >= 2 && m.now-p.troubledAt < contract.Doubled(m.cfg.FailureTimeout, failures-1)
}
