package quorum

import (
	"fmt"
	"log/slog"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Heartbeats are small and have connections of their own, so they may arrive while entries don't. What
// counts for clients is whether changes commit (quorum.md 1).

const (
	// After it has resigned for that reason, a node leaves the role to the others for minAside. That time
	// doubles up to maxAside, unless the node has had no such trouble for forgetAside.
	minAside    = 10 * time.Second
	maxAside    = 5 * time.Minute
	forgetAside = 2 * maxAside

	whyStuck = "its changes reach no majority, although heartbeats do"
	hintData = "check the MTU of the network between the nodes, and the disks of the other nodes"
)

// progress is what a node knows of how its log advances.
type progress struct {
	at     Time // leader: when a change last got closer to a majority, or none waited
	commit uint64

	appliedAt Time // follower: when it last applied an entry, or lacked none
	applied   uint64

	asideUntil Time
	aside      time.Duration
}

// progressTimeout is how long a node waits for progress. The time of its own writes stands for that of the
// other nodes' disks.
func (m *Member) progressTimeout() time.Duration {
	return max(3*m.cfg.FailureTimeout, 3*time.Second) + 2*m.writeTime()
}

// writeTime is how long the last write took, or the one under way if that is longer.
func (m *Member) writeTime() time.Duration {
	if m.disk.busy {
		return max(m.disk.took, m.now-m.disk.began)
	}
	return m.disk.took
}

// noteAcknowledged takes a peer's answer to entries. A member that catches up brings a majority closer.
func (m *Member) noteAcknowledged(p *peer, msg *pb.Message) {
	if msg.GetReject() || msg.GetIndex() <= p.match {
		return
	}
	if p.match <= m.engine.commit && m.members.isVoter(p.said.ID) {
		m.progress.at = m.now
	}
	p.match, p.matchedAt = msg.GetIndex(), m.now
}

// watchProgress notes whether the log advances.
func (m *Member) watchProgress() {
	g := &m.progress
	last, err := m.storage.LastIndex()
	must(err)
	if m.engine.leader != m.id || m.engine.commit != g.commit || last <= m.engine.commit {
		g.at, g.commit = m.now, m.engine.commit
	}
	if l := m.liveLeader(); l == nil || m.table.at != g.applied || m.table.at >= l.said.Applied {
		g.appliedAt, g.applied = m.now, m.table.at
	}
	for _, p := range m.peers {
		if m.engine.leader != m.id || p.match >= m.engine.commit || !m.live(p) {
			p.matchedAt = m.now
		}
	}
}

// stuckSince reports whether nothing has advanced since then for too long. A pause of this process does not count.
func (m *Member) stuckSince(since Time) bool {
	return m.now-max(since, m.resumedAt) > m.progressTimeout()
}

// standAside gives up the role because changes don't commit.
func (m *Member) standAside() {
	g := &m.progress
	if m.now-g.asideUntil > forgetAside {
		g.aside = 0
	}
	g.aside = min(max(2*g.aside, minAside), maxAside)
	g.asideUntil = m.now + g.aside
	m.log(slog.LevelError, "changes don't commit: leaving the role to the other nodes", slog.Duration("for", g.aside), slog.String("hint", hintData))
	m.resign(whyStuck)
	for _, p := range m.peers {
		m.cut(p) // a connection would go on repeating the packet that is lost
	}
}

// standsAside reports whether this node leaves the role to the others.
func (m *Member) standsAside() bool { return m.now < m.progress.asideUntil }

// progressProblem is what an operator should know of that. It outlasts the time aside, as the next
// large change may stall again.
func (m *Member) progressProblem() string {
	g := &m.progress
	if g.aside == 0 || m.now > g.asideUntil+time.Minute {
		return ""
	}
	return fmt.Sprintf("this node gave up the active role because %s: %s", whyStuck, hintData)
}
