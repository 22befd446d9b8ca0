package quorum

import "github.com/stile-lock/stile/server/internal/core/contract"

// This is what a node does whose log ends before the end that it has noted (quorum.md 5). Raft is safe only if
// a member never forgets a vote or an entry that it has acknowledged, so that identity must not take part again.

const whyInDoubt = "its log has lost its end, so it does not vote before an active node has replaced that log. " +
	"If no majority of the logs is whole, see stiled --force-new-cluster"

// resolveDoubt discards a log that has lost its end, when another node is active without this one. The
// lost part may have had a vote, or changes that only this node and the active one had.
func (m *Member) resolveDoubt() {
	if !m.health.inDoubt() {
		return
	}
	for _, p := range m.peers {
		// A node that needs this one for its majority has stepped down by then.
		if m.live(p) && p.said.Role == contract.Active && p.heard-m.startedAt > 2*m.cfg.FailureTimeout {
			m.health.endDoubt()
			m.discard()
			return
		}
	}
}
