package cluster

import "log/slog"

// A node that is shut out reaches no peer, like a node whose peers have all failed. But it knows that they run, so it
// must not serve beside them (edge-cases.md, "Shutting a node out").

const whyShutOut = "another node has shut it out"

// ShutOut reports a peer's notice that this node's cluster secret was removed. The node gives up all links, and does not
// serve until it has a link again. Its owner must allow no link with another node that has only that secret.
func (m *Member) ShutOut(now Time) {
	m.advanceClock(now)
	m.shutOut = true
	for _, p := range m.peers {
		m.reset(p.id)
	}
	m.step()
}

// endShutOut lets the node take part again when it has a link.
func (m *Member) endShutOut() {
	if !m.shutOut || !m.peers.any(m.standby.isLiveNow) {
		return
	}
	m.shutOut = false
	for _, p := range m.peers {
		p.Reconsider(m.now) // one of them may be active, and its link may come up a moment later
	}
}

// leave ends the term of a node that is shut out. The result is nil until the table stands still.
func (t *term) leave(frozen bool) *demotion {
	t.abortHandoff(whyShutOut)
	if !frozen || t.split.merging != nil {
		return nil
	}
	_, committed := t.safePositions()
	if committed < t.Position().Pos {
		t.do().Abandon() // a standby would let those answers leave, and the next active node lacks their changes
	}
	return &demotion{at: t.Position(), level: slog.LevelWarn, why: whyShutOut}
}

// stayOut takes the place of an election.
func (s *standby) stayOut() {
	s.withdraw(whyShutOut)
	s.election.interrupt()
	s.sureness.doubt() // the others go on without this node
	s.joined = true
}
