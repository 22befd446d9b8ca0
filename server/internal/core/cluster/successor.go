package cluster

import (
	"log/slog"

	"github.com/stile-lock/stile/server/internal/core/cluster/message"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// prepared is the successor's part in a handoff (priority-failover.md 6).
type prepared struct {
	id    uint64
	from  *peer
	since Time
	epoch replication.Epoch // zero until it is stored
	start uint32
	keep  bool // an operator has asked for the handoff
}

func (s *standby) receivePrepare(p *peer, msg *message.Prepare) {
	if msg.ID == 0 {
		s.unprepare(p)
		return
	}
	ready := s.followsAsActive(p) && s.isLiveNow(p) && !s.stopping && !s.cannotPersist()
	if ready && s.epochs.take(toPrepare) {
		s.prepared = &prepared{id: msg.ID, from: p, since: s.now}
		return
	}
	s.send(p.id, &message.Prepared{ID: msg.ID})
}

// unprepare ends the handoff from the peer, if there is one.
func (s *standby) unprepare(p *peer) {
	if s.prepared != nil && s.prepared.from == p {
		s.prepared = nil
	}
}

func (s *standby) receiveKeep(p *peer, msg *message.Keep) {
	h := s.prepared
	if h != nil && h.id == msg.ID && h.from == p {
		h.keep = true
	}
}

func (s *standby) preparedStored(e replication.Epoch, start uint32, err error) {
	h := s.prepared
	if h == nil {
		return
	}
	if err != nil {
		e = replication.Epoch{}
		s.prepared = nil
	} else {
		h.epoch, h.start = e, start
	}
	s.send(h.from.id, &message.Prepared{ID: h.id, Epoch: e})
}

// receiveGo lets this node become active, if nothing has changed since it was prepared. Otherwise the result is nil: both
// nodes are standbys at the same position, and an election follows.
func (s *standby) receiveGo(p *peer, msg *message.Go) *promotion {
	h := s.prepared
	s.prepared = nil
	expected := h != nil && h.id == msg.ID && h.from == p
	hasEpoch := expected && h.epoch.N != 0 && !h.epoch.Less(s.epochs.known)
	hasTable := s.follows(p) && s.isLiveNow(p) && s.Position() == msg.Position
	free := s.election.candidacy == nil && !s.stopping
	if !hasEpoch || !hasTable || !free || s.hasRival(p) {
		p.log(slog.LevelWarn, "rejected stale handoff")
		return nil
	}
	p.state.Role = contract.Standby // as its next heartbeat will say
	return &promotion{
		epoch: h.epoch, start: h.start, why: "the active node handed off its role",
		predecessor: s.election.predecessor, handed: true, keep: h.keep,
	}
}

// hasRival reports whether a third node is about to take the role that the giver has just left. That node has asked this one
// before Go arrived, and was told that this one is a standby.
func (s *standby) hasRival(giver *peer) bool {
	return s.peers.any(func(p *peer) bool {
		return p != giver && p.usable() && (p.state.Role == contract.Candidate || p.state.Role == contract.Active)
	})
}
