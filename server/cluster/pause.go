package cluster

import (
	"log/slog"
	"time"
)

// advanceClock sets the time at the beginning of every call, and notices if the node was
// paused: its process was stopped, or its machine slept. What it knew may be wrong by
// now, and another node may be active.
func (m *Member) advanceClock(now Time) {
	gap := now - m.now
	m.now = max(m.now, now)
	if gap <= m.pauseLimit() {
		return
	}
	if m.now-gap < m.startupEnds {
		m.startupEnds += gap
	}
	// Each peer has a full failure timeout from now on to be heard.
	m.resumedAt = m.now
	m.log(slog.LevelWarn, "this node was paused", slog.Duration("for", gap))
	m.abortHandoff("this node was paused")
	m.handoffs.prepared = nil
	m.withdraw("this node was paused")
	for _, p := range m.peers {
		p.nextDial, p.oneWay, p.refused = m.now, false, false
	}
	if m.role == Active {
		m.term.unconfirmed, m.term.paused = true, true
		m.election.ask(m.now)
	}
	m.election.interrupt()
}

// pauseLimit is a heartbeat, or the shortest failure timeout of any node.
func (m *Member) pauseLimit() time.Duration {
	limit := m.cfg.Heartbeat
	for _, p := range m.peers {
		if p.known && p.state.FailureTimeout > 0 {
			limit = min(limit, time.Duration(p.state.FailureTimeout))
		}
	}
	return limit
}

// confirmRole lets an active node go on after a pause when every peer has answered a
// question asked after it, has refused a connection since, or was silent for a
// failure timeout.
func (m *Member) confirmRole() {
	if !m.term.unconfirmed {
		return
	}
	for _, p := range m.peers {
		switch p.reached {
		case live:
			if p.state.Answer < m.election.question {
				return
			}
		case undecided:
			return
		case gone:
			if m.now-m.resumedAt <= m.cfg.FailureTimeout && !(p.refused && p.refusedAt >= m.resumedAt) {
				return
			}
		}
	}
	m.term.unconfirmed = false
}
