package quorum

import (
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// clientMode is how clients are answered, as the shards were last told. To tell them takes the lock of
// each, so they hear only of changes.
type clientMode struct {
	mode   contract.Mode
	active uint8 // the id of the node that clients are redirected to
	told   bool  // the shards have had a first mode

	idleSince Time // since when clients are neither served nor redirected; 0: they are
}

// change reports whether the shards must be told.
func (c *clientMode) change(mode contract.Mode, active uint8) (changed bool) {
	if c.told && mode == c.mode && active == c.active {
		return false
	}
	c.mode, c.active = mode, active
	c.told = true
	return true
}

func (c *clientMode) redirected() bool { return c.mode == contract.Redirect }

// noteIdle keeps the beginning of an idle time, whichever modes follow one another in it.
func (c *clientMode) noteIdle(idle bool, now Time) {
	switch {
	case !idle:
		c.idleSince = 0
	case c.idleSince == 0:
		c.idleSince = now
	}
}

func (c *clientMode) idleFor(now Time) time.Duration {
	if c.idleSince == 0 {
		return 0
	}
	return now - c.idleSince
}

// setMode gives clients the mode that follows from the node's state.
func (m *Member) setMode() {
	if m.reachesLeader() {
		m.leaderReached = m.now
	}
	mode, active := m.modeForClients()
	isStandby := mode == contract.Redirect && m.upToDate()
	m.clients.noteIdle(mode != contract.Serve && !isStandby, m.now)
	m.useMode(mode, active)
}

func (m *Member) useMode(mode contract.Mode, active uint8) {
	if !m.clients.change(mode, active) {
		return
	}
	addr := ""
	if mode == contract.Redirect {
		addr = m.Addr(active)
	}
	m.table.to.SetMode(mode, addr)
}

// modeForClients returns how clients are answered, and the id of the active node for Redirect.
func (m *Member) modeForClients() (contract.Mode, uint8) {
	if m.stop.endedAlone() {
		return contract.Ending, 0
	}
	if m.table.serves() {
		if m.health.failed() {
			return contract.Refuse, 0 // a single node, which keeps its role
		}
		if m.handoffs.underWay() || m.paused() {
			return contract.Freeze, 0
		}
		return contract.Serve, 0
	}
	if l := m.liveLeader(); l != nil && !l.said.Stopping {
		return contract.Redirect, l.id
	}
	if l := m.witnessedLeader(); l != nil {
		return contract.Redirect, l.id
	}
	if m.hasMajority() || m.now-m.startedAt < m.cfg.StartupTimeout {
		return contract.Hold, 0
	}
	return contract.Refuse, 0
}

// witnessedLeader is the leader that a live peer follows, nil if there is none. This node may have lost only its
// own connection with it, or not be a member yet.
func (m *Member) witnessedLeader() *peer {
	// If the leader has ended, the others have noticed it by then.
	if m.now-max(m.leaderReached, m.resumedAt) < m.cfg.FailureTimeout {
		return nil
	}
	for _, p := range m.peers {
		l := m.byNode[nodeOf(p.said.Leader)]
		if p.said.Leader == 0 || !m.live(p) || l == nil {
			continue
		}
		if stops := m.live(l) && l.said.Stopping; !stops {
			return l
		}
	}
	return nil
}

// CutOff reports whether the active node is out of reach; see contract.Member.
func (m *Member) CutOff() bool {
	active := m.byNode[m.clients.active]
	return m.clients.redirected() && active != nil && !m.live(active)
}

// paused reports whether this process was paused, and has not heard from a majority since: another node
// may have been elected. It could not confirm an answer then, and its clients would have to be reset.
func (m *Member) paused() bool {
	if len(m.peers) == 0 {
		return false
	}
	// What had arrived during the pause is read in that time.
	return m.now < m.resumedAt+m.cfg.Heartbeat/4 || !m.majority(func(p *peer) bool { return p.acked > m.resumedAt })
}

// upToDate reports whether this node has the lock table, and gets each change of it.
func (m *Member) upToDate() bool {
	return m.hasTable() && (m.members.counts(m.id) || m.isGuest()) && m.reachesLeader()
}
