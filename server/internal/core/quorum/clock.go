package quorum

import (
	"encoding/binary"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// Each entry has the cluster's clock, which runs only while a node is active. A node that applies an old
// entry, after a restart or with a new disk, subtracts the entry's age on that clock from its leases. So
// they end late by the time without an active node, and never early.

// clockEvery is how often an idle cluster records its clock while a lock is held. After a restart a lease
// may end late by twice that, as the disk learns that an entry is committed only with the next one.
const clockEvery = 300 * time.Millisecond

// maxDrift is the most that a lease is made longer for the clock of a later leader, which may have run
// faster. A standby's copy has the same limit (priority-failover.md 10).
const maxDrift = 100 * time.Millisecond

// maxClockError is by how much a node may be wrong about the cluster's clock. Heartbeats have whole seconds.
const maxClockError = 2 * time.Second

// clockOf returns the leader's clock in an entry of a kind above 0.
func clockOf(e *pb.Entry) time.Duration {
	return time.Duration(binary.BigEndian.Uint64(e.GetData()[1:]))
}

// noteClock takes the clock of a committed entry.
func (t *table) noteClock(e *pb.Entry) {
	if kindOf(e) != 0 {
		t.clock = max(t.clock, clockOf(e))
	}
}

// recordClock adds an empty change if there was no other for clockEvery.
func (m *Member) recordClock() {
	t := &m.table
	if !t.serves() || m.handoffs.underWay() || m.now < t.clockAt {
		return
	}
	t.clockAt = m.now + clockEvery
	held := 0
	t.each(func(s *locktable.Shard) { held += s.Held() })
	if held > 0 || m.awaitsFailback() {
		t.log.Barrier()
	}
}

// clusterClock is the latest time on the cluster's clock that this node knows of.
func (m *Member) clusterClock() time.Duration {
	if l := m.peerOf(m.engine.leader); l != nil {
		return max(m.table.clock, time.Duration(l.said.Clock)*time.Second)
	}
	return m.table.clock
}

// knowsClock reports whether clusterClock is up to date. After a start or a pause it lacks the time that has passed.
func (m *Member) knowsClock() bool {
	if m.engine.leads() {
		return !m.paused()
	}
	l := m.liveLeader()
	return l != nil && m.heardSincePause(l)
}

// heardSincePause reports whether the peer's last heartbeat was sent after this node's last pause. What had arrived
// during the pause is read in a quarter of a heartbeat.
func (m *Member) heardSincePause(p *peer) bool {
	return p.said.ID != 0 && p.saidAt > m.resumedAt+m.cfg.Heartbeat/4
}

// mayBeActive reports whether the peer could tell the cluster's clock soon.
func (m *Member) mayBeActive(p *peer) bool {
	return !p.gone && (!m.heardSincePause(p) || p.said.Role == contract.Active)
}

// guess is what a node does for want of the cluster's clock.
type guess struct {
	since  Time          // entries have waited for the clock; 0: they don't
	made   bool          // some were applied without it
	offset time.Duration // this node's clock then, less what it took for the cluster's; the greatest
}

// awaitsClock reports whether entries are left for later, because the cluster's clock may soon be known.
//
// After a failure timeout, or if no node is active, the node takes the clock that it has. If that turns out to
// have been behind, the node reads its table again.
func (m *Member) awaitsClock() bool {
	t, g := &m.table, &m.table.guess
	offset := m.now - m.clusterClock()
	if t.serves() || m.knowsClock() {
		if g.made && g.offset-offset > maxClockError {
			t.clear()
			m.restart()
		}
		*g = guess{}
		return false
	}
	g.since = m.holdsSince(g.since, t.at < m.applied)
	if g.since == 0 {
		return false
	}
	if m.now-max(g.since, m.resumedAt) < m.cfg.FailureTimeout && slices.ContainsFunc(m.peers, m.mayBeActive) {
		return true
	}
	if !g.made || offset > g.offset {
		g.made, g.offset = true, offset
	}
	return false
}

// ageOf returns how old a committed entry is at least.
func (m *Member) ageOf(e *pb.Entry) time.Duration {
	age := max(0, m.clusterClock()-clockOf(e))
	return age - min(age/1000, maxDrift)
}

// backdate converts the times in a change that was made `age` ago.
func backdate(c *locktable.Change, age time.Duration) {
	c.Age, c.Ago = c.Age+age, age
	c.Lease = max(0, c.Lease-age)
	if c.Wait != locktable.Forever {
		c.Wait = max(0, c.Wait-age)
	}
}
