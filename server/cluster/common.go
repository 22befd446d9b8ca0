package cluster

import "github.com/stile-lock/stile/server/replication"

// The common table is the last one that all nodes had. An offer has only the changes since then, if its receiver's table
// descends from the common one (priority-failover.md 7). The older grants would cost time, and would undo what the receiver
// has done to them since, such as shortening a lease. Any other receiver needs all grants.
//
// A process's table includes every table that the process has had (included.go). So only a restart ends the descent, and a
// node that knows nothing of a peer's present process offers it all grants.

// makeCommon makes the table at the position the common one, if every peer has the changes up to there. It reports
// whether it has done so.
func (m *Member) makeCommon(at replication.Position) bool {
	for _, p := range m.peers {
		if !p.usable() || p.state.Diverged || p.state.Position.Term != at.Term || p.state.Position.Pos < at.Pos {
			return false
		}
	}
	m.descends = true
	for _, p := range m.peers {
		p.descends = true
	}
	return true
}

// shareDescent lets a restarted node learn that its new table descends from the common one, although some node is away.
// And it tells that node when it returns.
func (m *Member) shareDescent() {
	term := m.Position().Term
	for _, p := range m.peers {
		sameTable := p.state.Role == Active && p.state.Position.Term == term && !m.actions.Diverged()
		if p.descends && p.offersTable() && sameTable {
			m.descends = true
		}
		if m.descends && !p.toldDescent && p.usable() && p.offersTable() {
			p.toldDescent = true
			m.send(p.id, new(descends))
		}
	}
}

// needsAllGrants reports whether an offer to the peer must have the old grants too. Without a link, the peer may have
// restarted unseen.
func (p *peer) needsAllGrants() bool { return !p.descends || p.reached != live }
