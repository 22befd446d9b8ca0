package cluster

import (
	"log/slog"
	"time"

	"github.com/stile-lock/stile/server/replication"
)

// pullFor is how long a donor has to send a candidate the changes it lacks.
const pullFor = 500 * time.Millisecond

// following is the stream that a standby receives, or that a candidate fetches
// from a donor.
type following struct {
	peer   uint8
	stream uint64
	term   replication.Epoch // of the active node
	pull   bool              // from a donor, not from the active node
	since  Time
	target replication.Position // pull: the position of the donor
}

// candidacy is a promotion under way.
type candidacy struct {
	stored bool // the epoch is; all peers are asked once more
	epoch  replication.Epoch
	start  uint32
}

// standbyRules applies the rules of a node that is not active.
func (m *Member) standbyRules() {
	if m.prepared != nil && m.now-m.prepared.since > 2*m.cfg.FailureTimeout {
		m.prepared = nil
	}
	if p := m.liveActive(); p != nil {
		m.withdraw("another node is active")
		m.deciding, m.skipped, m.due = false, 0, [MaxPeers]Time{}
		m.finishJoining()
		m.followActive(p)
		return
	}
	if m.follow != nil && !m.follow.pull {
		m.follow = nil
	}
	if m.stopping {
		m.withdraw("this node is stopping")
		return
	}
	if !m.deciding {
		m.deciding, m.failedDonor = true, 0
		m.ask()
	}
	m.decide()
}

// finishJoining makes a joining node a standby.
func (m *Member) finishJoining() {
	if m.role == Joining {
		m.role, m.why = Standby, "another node is active, or comes first"
	}
}

// liveActive is the peer that says on a live link that it is active. If there are
// two, it is the one that this node follows already, else the one of higher
// priority.
func (m *Member) liveActive() *peer {
	var found *peer
	for _, p := range m.peers {
		if p.reached != live || p.state.Role != Active || p.mismatch {
			continue
		}
		if m.follow != nil && m.follow.peer == p.id {
			return p
		}
		if found == nil || p.rank < found.rank {
			found = p
		}
	}
	return found
}

// Other returns another node that says on a live link that it is active, and the
// epoch that its term began with.
func (m *Member) Other() (id uint8, term replication.Epoch, ok bool) {
	p := m.liveActive()
	if p == nil {
		return 0, replication.Epoch{}, false
	}
	return p.id, p.state.Position.Term, true
}

// followActive asks the active node for its stream, unless that comes already.
func (m *Member) followActive(p *peer) {
	if f := m.follow; f != nil && f.peer == p.id && !f.pull && f.term == p.state.Position.Term {
		return
	}
	m.pull(p, false)
	m.log(slog.LevelInfo, "following the active node", slog.Int("active", int(p.id)),
		slog.Uint64("term", uint64(p.state.Position.Term.N)))
}

func (m *Member) pull(p *peer, fromDonor bool) {
	m.streams++
	m.follow = &following{
		peer: p.id, stream: m.streams, term: p.state.Position.Term,
		pull: fromDonor, since: m.now, target: p.state.Position,
	}
	m.do().Follow(p.id, m.streams)
	at := m.Position()
	if m.actions.Diverged() {
		at = replication.Position{} // only a snapshot can replace a diverged table
	}
	m.send(p.id, &Join{m.streams, at})
}

// decide makes this node active if it comes first, once every peer has answered
// or is gone.
func (m *Member) decide() {
	for _, p := range m.peers {
		switch {
		case p.mismatch && (p.reached == live && p.state.Role == Active || p.reached == gone && !p.refused):
			return // it may serve clients, and its tokens could equal this node's
		case p.reached == undecided:
			m.staleAnswers = true
			if m.incompatiblePeer(p) && !p.out.up && !p.loggedIncompatible {
				p.loggedIncompatible = true
				m.log(slog.LevelWarn, "not becoming active: an incompatible peer answers and may be active",
					slog.Int("peer", int(p.id)))
			}
			return
		}
	}
	if m.staleAnswers {
		// The answers, and the epoch, may date from before a peer was given up.
		// Another node may have become active since, and its tokens must not be
		// greater than this node's.
		m.staleAnswers = false
		if c := m.candidacy; c != nil && c.stored && m.takeEpoch(toPromote) {
			c.stored = false
		}
		m.ask()
	}
	for _, p := range m.peers {
		if p.reached == live && p.state.Answer < m.question {
			return
		}
	}
	if m.witnessed() >= 0 {
		m.withdraw("another node has a link to an active")
		m.finishJoining()
		return
	}
	best, term := m.choose()
	if best != m.cfg.Self {
		m.withdraw("another node comes first")
		m.finishJoining()
		m.await(best)
		return
	}
	if m.pullMissing(term) {
		return
	}
	switch c := m.candidacy; {
	case c == nil:
		if !m.cannotPersist && m.takeEpoch(toPromote) {
			m.role, m.candidacy = Candidate, new(candidacy)
		}
	case !c.stored:
	case c.epoch.Less(m.known):
		// A higher epoch became known meanwhile.
		if m.takeEpoch(toPromote) {
			c.stored = false
		}
	default:
		m.becomeActive(c.epoch, c.start, false, "no other node was active, and this one was next")
	}
}

// choose returns which of the reachable nodes should become active, and the most
// recent term that any of them has a table of. A node with that table comes
// first, then the one of higher priority.
//
// By priority alone a node with an empty table could become active while another
// one still has the locks.
func (m *Member) choose() (best uint8, term replication.Epoch) {
	term = m.Position().Term
	for _, p := range m.peers {
		if p.usable() && term.Less(p.state.Position.Term) {
			term = p.state.Position.Term
		}
	}
	bestRank, bestHas, found := 0, false, false
	consider := func(id uint8, rank int, has, eligible bool) {
		if !eligible || m.skipped&bit(id) != 0 {
			return
		}
		if !found || has && !bestHas || has == bestHas && rank < bestRank {
			best, bestRank, bestHas, found = id, rank, has, true
		}
	}
	// If no other node is left either, this one goes on trying to store an epoch.
	consider(m.cfg.Self, m.rank, m.Position().Term == term, !m.cannotPersist)
	for _, p := range m.peers {
		if p.usable() {
			consider(p.id, p.rank, p.state.Position.Term == term, !p.state.CannotPersist && !p.state.Stopping)
		}
	}
	if !found {
		return m.cfg.Self, term
	}
	return best, term
}

// await gives the node two failure timeouts to become active. Then it is skipped.
func (m *Member) await(id uint8) {
	if m.due[id] == 0 {
		m.due[id] = m.now
	} else if m.now-m.due[id] > 2*m.cfg.FailureTimeout {
		m.skipped |= bit(id)
		m.log(slog.LevelWarn, "skipped a node that did not become active in time", slog.Int("peer", int(id)))
		m.ask()
	}
}

// pullMissing fetches the changes of the term that this node lacks. It reports
// whether that is under way.
func (m *Member) pullMissing(term replication.Epoch) bool {
	mine := m.Position()
	if f := m.follow; f != nil && f.pull {
		switch {
		case mine.Term == f.target.Term && mine.Pos >= f.target.Pos:
			m.follow = nil
		case m.now-f.since > pullFor:
			m.failedDonor |= bit(f.peer)
			m.follow = nil
			m.ask()
			return true
		default:
			return true
		}
	}
	var donor *peer
	for _, p := range m.peers {
		at := p.state.Position
		if !p.usable() || at.Term != term || m.failedDonor&bit(p.id) != 0 ||
			mine.Term == term && at.Pos <= mine.Pos || at == (replication.Position{}) {
			continue
		}
		if donor == nil || at.Pos > donor.state.Position.Pos {
			donor = p
		}
	}
	if donor == nil {
		return false
	}
	m.log(slog.LevelInfo, "fetching the changes that this node lacks before it becomes active", slog.Int("peer", int(donor.id)))
	m.pull(donor, true)
	return true
}

func (m *Member) candidateStored(e replication.Epoch, start uint32, err error) {
	if m.candidacy == nil {
		return
	}
	if err != nil {
		m.withdraw("its epoch can't be stored")
		return
	}
	*m.candidacy = candidacy{true, e, start}
	m.ask() // once more, as another node may have become active
}

// withdraw ends a candidacy. Its epoch is not used again.
func (m *Member) withdraw(why string) {
	if m.candidacy == nil {
		return
	}
	m.candidacy, m.role, m.deciding = nil, Standby, false
	m.log(slog.LevelInfo, "this node does not become active", slog.String("reason", why))
}

// Start is the first log position of a term whose tokens come after start. It
// depends on start, as a node that loses its disk and restarts within a second may
// take the same epoch twice. Positions of these two terms must differ. It is above 0,
// which a standby without the table of the term has applied: in sync mode the first
// answers wait for it, too.
func Start(term replication.Epoch, start uint32) replication.Position {
	return replication.Position{Term: term, Pos: uint64(start)<<16 + 1}
}

func (m *Member) becomeActive(e replication.Epoch, start uint32, handed bool, why string) {
	m.promotions++
	m.why = why
	m.forkPoint = m.Position()
	if m.actions.Diverged() {
		m.forkPoint = replication.Position{}
	}
	gap := m.now - m.lastActive
	m.role, m.term, m.epoch, m.ahead, m.sawHigherEpoch = Active, e, e, replication.Epoch{}, false
	m.do().Promote(e, start, m.forkPoint, gap)
	m.learn(e)
	m.candidacy, m.follow, m.prepared, m.merging, m.handoff = nil, nil, nil, nil, nil
	m.deciding, m.unconfirmed, m.wantNext = false, false, false
	m.handedTo, m.skipped, m.due = -1, 0, [MaxPeers]Time{}
	m.handoffAfter, m.handoffPause = 0, 0
	m.splitSince, m.higher, m.request, m.keepsRole = 0, false, nil, false
	m.noSavedEpoch = false
	for _, p := range m.peers {
		p.eligible, p.behind, p.acked = 0, 0, replication.Position{}
		m.stopStream(p)
		if p.reached == live {
			p.renewedFor = p.incarnation
		}
	}
	m.awaitStandbys()
	if !handed {
		m.dampFailback()
	}
	level := slog.LevelWarn
	if handed || m.forkPoint == (replication.Position{}) {
		level = slog.LevelInfo // a handoff, or the first term of the cluster
	}
	m.log(level, "this node is active", slog.String("reason", why), slog.Uint64("epoch", uint64(e.N)),
		slog.Uint64("fork_term", uint64(m.forkPoint.Term.N)), slog.Uint64("fork_position", m.forkPoint.Pos))
	for _, p := range m.peers {
		if !p.mismatch && m.forkPoint.Term.Less(p.state.Position.Term) {
			m.log(slog.LevelWarn, "an unreachable node had a newer lock table: its latest locks are lost", slog.Int("peer", int(p.id)),
				slog.Uint64("its_term", uint64(p.state.Position.Term.N)))
		}
	}
}

// stepDown makes an active node a standby at the position.
func (m *Member) stepDown(level slog.Level, at replication.Position, why string, attrs ...slog.Attr) {
	m.role, m.unconfirmed, m.merging, m.handoff, m.deciding = Standby, false, nil, nil, false
	if m.handedTo < 0 {
		m.stepDowns++
	} else {
		m.handedOff++
	}
	m.why = why
	m.lastActive = m.now
	m.inSync = 0
	if at != m.Position() {
		// The table has diverged, so no standby may follow it.
		for _, p := range m.peers {
			m.stopStream(p)
		}
	}
	m.do().Demote(at)
	m.log(level, "this node is no longer active", append([]slog.Attr{slog.String("reason", why)}, attrs...)...)
}
