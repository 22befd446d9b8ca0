package cluster

import (
	"log/slog"

	"github.com/stile-lock/stile/server/internal/core/cluster/message"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// standby has the rules of a node that is not active: it follows the active node, or finds out which node is next. While
// the node is active, the standby follows nothing and is sure of nothing, so events have no effect on it.
type standby struct {
	*base
	sendHeartbeats func() // the one thing that it needs of the Member; see pull

	joined   bool   // the node has found its place in the cluster since its start
	streams  uint64 // how many it has asked for
	election election
	sureness sureness
	betweenTerms
}

// betweenTerms is dropped as a whole when the node becomes active.
type betweenTerms struct {
	follow    *following
	upToDate  Time      // when this node last had all that the active node had told of
	prepared  *prepared // the handoff that is to make this node active
	offer     *merging  // the merge in which it sends its table to the active node
	handedOff bool      // its own last term has ended with a handoff
}

// following is the stream that a standby receives, or that a candidate fetches
// from a donor.
type following struct {
	peer   *peer
	term   replication.Epoch // of the active node
	pull   bool              // from a donor, not from the active node
	since  Time
	target replication.Position // pull: the position of the donor
}

// begin is called when the node has stepped down.
func (s *standby) begin(end *demotion) {
	s.betweenTerms = betweenTerms{upToDate: s.now, handedOff: end.handed}
	if end.handed {
		s.election.predecessor = end.to
		s.sureness.assureByItself(end.at.Term)
	}
	if end.needless {
		s.election.needless.Fail(s.now)
	}
}

// end is called when the node becomes active.
func (s *standby) end() {
	s.betweenTerms = betweenTerms{}
	s.sureness = sureness{local: &s.local}
	s.election.end()
}

// applyRules applies the rules of a node that is not active. The result is nil unless the node is to become active.
func (s *standby) applyRules() *promotion {
	s.election.wait = electionWait{}
	if s.prepared != nil && s.now-s.prepared.since > 2*s.cfg.FailureTimeout {
		s.prepared = nil
	}
	if p := s.liveActive(); p != nil {
		s.withdraw("another node is active")
		s.election.endFor(s.now, p)
		s.joined = true
		s.followActive(p)
		s.offerTable()
		return nil
	}
	s.offer = nil
	if s.follow != nil && !s.follow.pull {
		s.follow = nil
	}
	if s.stopping {
		s.withdraw("this node is stopping")
		return nil
	}
	if s.shutOut {
		s.stayOut()
		return nil
	}
	return s.elect()
}

// follows reports whether this node has asked the peer for its stream, as the active node or as a donor.
func (s *standby) follows(p *peer) bool { return s.follow != nil && s.follow.peer == p }

// followsAsActive reports whether this node has asked the peer for its stream because the peer is active.
func (s *standby) followsAsActive(p *peer) bool { return s.follows(p) && !s.follow.pull }

// liveActive is the peer that says on a live link that it is active. If there are
// two, it is the one that this node follows already, else the one of higher
// priority.
func (s *standby) liveActive() *peer {
	if s.follow != nil && s.follow.peer.isActive() {
		return s.follow.peer
	}
	return s.peers.first((*peer).isActive)
}

// Other returns another node that says on a live link that it is active, and the
// epoch that its term began with.
func (m *Member) Other() (id uint8, term replication.Epoch, ok bool) {
	p := m.standby.liveActive()
	if p == nil {
		return 0, replication.Epoch{}, false
	}
	return p.id, p.state.Position.Term, true
}

// followActive asks the active node for its stream, unless that comes already.
func (s *standby) followActive(p *peer) {
	told := p.state.Position
	if !s.followsAsActive(p) || s.follow.term != told.Term {
		s.pull(p, false)
		s.log(slog.LevelInfo, "following the active node", slog.Int("active", int(p.id)), slog.Uint64("term", uint64(told.Term.N)))
		return
	}
	at := s.Position()
	if at.Term != told.Term || at.Pos < told.Pos {
		return
	}
	s.upToDate = p.Heard
	if !p.stores {
		s.sureness.assureByItself(told.Term) // that node vouches for nobody
	}
}

func (s *standby) pull(p *peer, fromDonor bool) {
	s.streams++
	s.follow = &following{peer: p, term: p.state.Position.Term, pull: fromDonor, since: s.now, target: p.state.Position}
	s.offer = nil
	s.do().Follow(p.id, s.streams)
	at := s.Position()
	if at != (replication.Position{}) {
		// The peer decides by the heartbeat whether its stream may replace this table.
		p.AnswerNow = true
		s.sendHeartbeats()
	}
	// Only a snapshot can replace a diverged table. And a lease in the log counts from its arrival, so after a long
	// absence it would end late by that time, like each lease of a restored table. A snapshot has what is left of each lease.
	longAbsent := s.now-s.upToDate > 2*s.cfg.FailureTimeout && at != p.state.Position
	if s.actions.Diverged() || longAbsent || s.actions.Restored() {
		at = replication.Position{}
	}
	s.send(p.id, &message.Join{Stream: s.streams, Position: at})
}

// unfollow is called when no more of the peer's stream will come.
func (s *standby) unfollow(p *peer) {
	if s.follows(p) {
		s.follow = nil
	}
}

// knownActive is the id of the node that says it is active, or that a peer has a
// link to; -1 if there is none, or if it is stopping.
func (s *standby) knownActive() int {
	if p := s.liveActive(); p != nil {
		if p.state.Stopping {
			return -1
		}
		return int(p.id)
	}
	id := s.witnessed()
	if id >= 0 && s.peers.byID(uint8(id)) == nil {
		return -1 // its address is unknown
	}
	return id
}

// witnessed is the active node that a live peer has a link to, -1 if there is none. It may be a node that this one
// doesn't know.
func (s *standby) witnessed() int {
	for _, p := range s.peers {
		if !p.usable() || !p.seesOther() {
			continue
		}
		for id := range uint8(contract.MaxPeers) {
			if p.state.Sees&bit(id) == 0 || id == s.cfg.Self {
				continue // this node is not active
			}
			if q := s.peers.byID(id); q == nil || !q.Live() || q.state.Role == contract.Active {
				return int(id)
			}
		}
	}
	return -1
}

// activeWithSameTable returns the active node if this node has its table, or else nil.
func (s *standby) activeWithSameTable() *peer {
	id := s.knownActive()
	if id < 0 || s.actions.Diverged() {
		return nil
	}
	p := s.peers.byID(uint8(id))
	if p.state.Role != contract.Active || p.state.Position.Term != s.Position().Term {
		return nil
	}
	return p
}

// lag is how many changes of the active node this standby lacks, as of the last
// heartbeat. It is 0 if this node does not have the table of the active node.
func (s *standby) lag() uint64 {
	p := s.activeWithSameTable()
	if p == nil {
		return 0
	}
	told := p.state.Position.Pos
	return told - min(told, s.Position().Pos)
}
