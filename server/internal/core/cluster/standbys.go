package cluster

import (
	"log/slog"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// startStreams starts the streams that peers have asked for.
func (m *Member) startStreams() {
	for _, p := range m.peers {
		if p.join == nil || !p.usable() || m.now < p.joinFrom || m.Position() == (replication.Position{}) || m.actions.Diverged() ||
			m.split.merging != nil && m.split.merging.with == p { // its table stays until this one has all of it
			continue
		}
		if m.hasOtherChanges(p) {
			continue
		}
		j := p.join
		p.join, p.feeding, p.acked, p.behind, p.fedSince = nil, j.Stream, replication.Position{}, 0, m.now
		m.do().Feed(p.id, j.Stream, j.Position)
	}
}

// stopStream ends the stream to the peer, if there is one.
func (m *Member) stopStream(p *peer) {
	if p.feeding != 0 {
		p.feeding = 0
		m.do().Unfeed(p.id)
	}
}

const (
	firstJoinWait = time.Second
	maxJoinWait   = time.Minute
)

// overrun ends the stream to a standby that is too slow for it. The next one
// starts after a pause, which doubles if that soon happens again. Otherwise a slow
// standby would be sent snapshots in a loop.
func (m *Member) overrun(p *peer) {
	if m.now-p.fedSince > maxJoinWait {
		p.joinWait = 0
	}
	p.joinWait = min(max(2*p.joinWait, firstJoinWait), maxJoinWait)
	p.joinFrom = m.now + p.joinWait
	m.stopStream(p)
	m.send(p.id, new(Join))
	m.log(slog.LevelWarn, "standby too slow: replication paused", slog.Int("peer", int(p.id)),
		slog.Duration("again_in", p.joinWait))
}

func (m *Member) receiveAck(p *peer, a *Ack) {
	if a.Stream != p.feeding {
		return
	}
	p.ackedAt = m.now
	if m.role == contract.Active && a.Position.Term == m.term.epoch && p.acked.Term != m.term.epoch {
		m.term.isolated, p.hasTableSince = false, m.now
		m.log(slog.LevelInfo, "standby has the lock table", slog.Int("peer", int(p.id)))
	}
	p.acked = a.Position
}

// noteStarved logs once that a standby is live and receives no data. Heartbeats are
// small and packets of the stream are large: most likely the network drops those.
func (m *Member) noteStarved(p *peer) {
	switch {
	case m.role != contract.Active || m.appliedBy(p) >= m.Position().Pos:
		p.starved = false
	case !p.starved && p.feeding != 0 && p.behind != 0 && !p.state.CannotPersist &&
		m.now-max(p.behind, p.ackedAt, p.fedSince, m.resumedAt) > 3*m.cfg.FailureTimeout:
		p.starved = true
		m.log(slog.LevelError, "standby receives no data: "+starved, slog.Int("peer", int(p.id)))
	}
}

const starved = "its heartbeats arrive, and large packets to it are lost; check the MTU of the network between the nodes"
