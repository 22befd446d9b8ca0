package quorum

import (
	"fmt"
	"log/slog"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// membership is the engine's configuration: the voters and the learners, by their identities. Each one that
// the log brings is compared with the list of peers once.
type membership struct {
	conf *pb.ConfState

	unchecked bool   // conf was not compared with the list of peers yet
	checkAt   uint64 // it is when this entry is applied; 0: unknown

	nextChangeAt Time // the active node proposes no change before
}

// load takes the configuration with which the log begins. State.Check has compared the log with the list.
func (s *membership) load(conf *pb.ConfState) { s.conf = conf }

// set takes a later configuration from the log.
func (s *membership) set(conf *pb.ConfState) {
	s.conf = conf
	s.unchecked = true
	s.checkAt = 0
}

// takeCheck reports, once for each configuration, that the time has come to compare it with the list. A node that is
// still reading the log may have an old configuration, so it first applies all that its leader had applied.
func (s *membership) takeCheck(applied, leaderApplied uint64) (due bool) {
	if !s.unchecked {
		return false
	}
	if s.checkAt == 0 {
		s.checkAt = leaderApplied
	}
	s.unchecked = applied < s.checkAt
	return !s.unchecked
}

// known reports whether the node belongs to a cluster.
func (s *membership) known() bool { return len(s.conf.GetVoters()) > 0 }

func (s *membership) isVoter(id uint64) bool   { return slices.Contains(s.conf.GetVoters(), id) }
func (s *membership) isLearner(id uint64) bool { return slices.Contains(s.conf.GetLearners(), id) }

// changing reports whether the configuration is a joint one, of the voters before and after a change.
func (s *membership) changing() bool { return len(s.conf.GetVotersOutgoing()) > 0 }

// counts reports whether the member can take part in any majority. During a change of the
// configuration none can be sure to: the members before and after it must both agree.
func (s *membership) counts(id uint64) bool { return s.isVoter(id) && !s.changing() }

// mayChange reports whether the next change may be proposed. Raft allows one at a time, so that the
// majorities of two successive configurations always overlap.
func (s *membership) mayChange(now Time) bool { return now >= s.nextChangeAt && !s.changing() }

func (s *membership) delayChange(until Time) { s.nextChangeAt = until }
func (s *membership) allowChange(from Time)  { s.nextChangeAt = min(s.nextChangeAt, from) }

// identities returns the voters and the learners.
func identities(conf *pb.ConfState) []uint64 {
	return slices.Concat(conf.GetVoters(), conf.GetLearners())
}

// nodesOf returns the ids of their nodes, sorted.
func nodesOf(conf *pb.ConfState) (nodes []uint8) {
	for _, id := range identities(conf) {
		nodes = append(nodes, nodeOf(id))
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// memberChange is a change of the configuration that is being put together.
type memberChange struct{ pb.ConfChangeV2 }

func (c *memberChange) empty() bool { return len(c.Changes) == 0 }

func (c *memberChange) add(kind pb.ConfChangeType, id uint64) {
	c.Changes = append(c.Changes, &pb.ConfChangeSingle{Type: kind.Enum(), NodeId: new(id)})
}

// replace adds an identity, and removes the earlier identities of its node that are among the others.
func (c *memberChange) replace(kind pb.ConfChangeType, id uint64, others []uint64) {
	c.add(kind, id)
	for _, old := range others {
		if nodeOf(old) == nodeOf(id) && old != id {
			c.add(pb.ConfChangeRemoveNode, old)
		}
	}
}

// reconfigure makes the members those of this node's list of peers, one at a time.
func (m *Member) reconfigure() {
	if !m.table.serves() || m.handoffs.underWay() || !m.members.mayChange(m.now) {
		return
	}
	m.members.delayChange(m.now + m.cfg.Heartbeat/4) // not with every message
	var change memberChange
	m.addMember(&change)
	if change.empty() && m.mayRemoveMember() {
		m.removeMember(&change)
	}
	if !change.empty() {
		_ = m.engine.ProposeConfChange(&change.ConfChangeV2) // if it is dropped, the next try follows
		m.members.delayChange(m.now + m.cfg.FailureTimeout)
	}
}

// addMember takes the first peer that is ready for it one step closer to a vote.
//
// A new node, and one with a new disk, gets the log as a learner first, which counts for no majority.
// Then it becomes a member, and an earlier identity of the same node is removed in the same step: so a
// member that has forgotten what it acknowledged never counts.
func (m *Member) addMember(change *memberChange) {
	conf := m.members.conf
	for _, p := range m.peers {
		id := p.said.ID
		mayJoin := p.guest() || p.said.Peers == m.list
		if !m.live(p) || !mayJoin || m.members.isVoter(id) {
			continue
		}
		switch learns := m.members.isLearner(id); {
		case !learns && p.said.Empty:
			change.replace(pb.ConfChangeAddLearnerNode, id, conf.GetLearners())
			return
		case learns && !p.guest() && m.eligible(p):
			m.log(slog.LevelInfo, "adding a member", slog.Int("peer", int(p.id)))
			change.replace(pb.ConfChangeAddNode, id, conf.GetVoters())
			return
		}
	}
}

// mayRemoveMember reports whether all listed nodes are members and have the same list. Otherwise a node with an old
// list could remove one that was just added. During the startup timeout, those that leave may not have connected yet.
func (m *Member) mayRemoveMember() bool {
	for _, p := range m.peers {
		agrees := m.members.isVoter(p.said.ID) && m.live(p) && p.said.Peers == m.list
		if !p.guest() && !agrees {
			return false
		}
	}
	return m.now-m.startedAt >= m.cfg.StartupTimeout
}

// removeMember removes the first member that is not listed.
func (m *Member) removeMember(change *memberChange) {
	for _, id := range identities(m.members.conf) {
		if _, listed := m.cfg.Peers.Index(nodeOf(id)); listed || m.awaitsListing(id) {
			continue
		}
		m.log(slog.LevelInfo, "removing a member", slog.Int("id", int(nodeOf(id))))
		if p := m.peerOf(id); p != nil && m.live(p) {
			change.add(pb.ConfChangeAddLearnerNode, id) // so it stays ready, and its log says that it has no vote
		} else {
			change.add(pb.ConfChangeRemoveNode, id)
		}
		return
	}
}

// configure applies a change of the configuration.
func (m *Member) configure(e *pb.Entry) {
	change, err := changeOf(e)
	if err != nil {
		m.env.Fail(err.Error())
		return
	}
	m.setConf(m.engine.ApplyConfChange(change))
	m.disk.flush() // after a power cut, the members of the old configuration may be gone
	m.members.allowChange(m.now + m.cfg.Heartbeat/4)
}

// changeOf returns the change of the configuration in an entry.
func changeOf(e *pb.Entry) (change pb.ConfChangeI, err error) {
	v1, v2 := new(pb.ConfChange), new(pb.ConfChangeV2)
	if e.GetType() == pb.EntryConfChange {
		change, err = v1, proto.Unmarshal(e.GetData(), v1)
	} else {
		change, err = v2, proto.Unmarshal(e.GetData(), v2)
	}
	if err != nil {
		return nil, fmt.Errorf("the log has a configuration that can't be read: %w", err)
	}
	return change, nil
}

// setConf takes a configuration from the log.
func (m *Member) setConf(conf *pb.ConfState) {
	shrunk := len(conf.GetVoters()) < len(m.members.conf.GetVoters())
	settled := len(conf.GetLearners())+len(conf.GetVotersOutgoing()) == 0
	m.members.set(conf)
	if m.engine.leader != 0 && (shrunk || settled) {
		voters := nodesOf(&pb.ConfState{Voters: conf.GetVoters()})
		m.log(slog.LevelInfo, "members changed", slog.String("ids", fmt.Sprintf("%d", voters)))
	}
}
