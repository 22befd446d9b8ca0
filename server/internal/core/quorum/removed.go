package quorum

import (
	"log/slog"
	"slices"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// This is what a node does that comes back with its log after it was removed (quorum.md 4).

const whyRemoved = "another node is active, and does not count this node as a member: its log is that of a member that was " +
	"removed or replaced, or of another cluster. To join, stop it and run stiled --discard-log, or give it an empty volume"

// ignored reports whether a live peer is active, and this node has a log and follows no leader.
func (m *Member) ignored() bool {
	if m.engine.leader != 0 || m.health.failed() || m.empty() || m.detached() {
		return false
	}
	return slices.ContainsFunc(m.peers, func(p *peer) bool { return m.live(p) && p.said.Role == contract.Active })
}

// removed reports whether the active node has ignored this node for long. It sends each member the engine's
// heartbeats on the same connection as its own, and without a majority it would have stepped down by now.
func (m *Member) removed() bool {
	return m.ignoredAt != 0 && m.now-max(m.ignoredAt, m.resumedAt) > 3*m.cfg.FailureTimeout
}

// recognizesCluster reports whether an identity in this node's log is the active node, or follows that node.
// Identities are random, so no other cluster has them.
func (m *Member) recognizesCluster() bool {
	return slices.ContainsFunc(identities(m.members.conf), func(id uint64) bool {
		p := m.peerOf(id)
		return p != nil && m.live(p) && p.said.Leader != 0
	})
}

// dispensable reports whether nobody can need the log of this removed node: it has no entries yet, or it has no
// vote and its cluster still serves. The log of a voter may be part of the only majority that has a committed
// change, and that of an unknown cluster may be the last copy of its locks.
func (m *Member) dispensable() bool {
	voters := slices.Concat(m.members.conf.GetVoters(), m.members.conf.GetVotersOutgoing())
	if len(voters) == 0 {
		return true
	}
	return !slices.Contains(voters, m.id) && m.recognizesCluster()
}

// rejoin discards the log of a removed node if it is dispensable. Only an operator discards any other log.
func (m *Member) rejoin() {
	if !m.ignored() {
		m.ignoredAt = 0
		return
	}
	if m.ignoredAt == 0 {
		m.ignoredAt = m.now
	}
	if m.removed() && m.dispensable() {
		m.log(slog.LevelInfo, "joining again with an empty log", slog.String("reason", "this node was removed from the cluster"))
		m.ignoredAt = 0
		m.beginEmpty()
	}
}
