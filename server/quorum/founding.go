package quorum

import (
	"fmt"
	"log/slog"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/stile-lock/stile/server/internal/contract"
)

// firstIndex is where the log of a cluster begins.
const firstIndex = 1

// found starts a cluster with these members, and with the entries that this node has.
func (m *Member) found(conf *pb.ConfState) {
	base := &pb.SnapshotMetadata{Index: new(uint64(firstIndex)), Term: new(uint64(1))}
	if m.detached() {
		base = m.base()
	}
	base.ConfState = conf
	state := m.storage.State
	m.disk.buf = appendBase(m.disk.buf, itemBase, base)
	m.disk.add(&pb.Message{Term: new(m.term + 1), Commit: new(max(base.GetIndex(), state.older.last))})
	m.disk.flush()
	state.base, state.hard = base, m.disk.hard
	m.setStorage(state)
	m.restart()
	m.begin()
	m.log(slog.LevelInfo, "founded a cluster", slog.String("peers", m.list))
}

// foundIfNew founds the cluster when every other listed node says that it is empty. The first node of
// the list does so, or the one that an operator has chosen. It waits for a late node, because that node
// may know a cluster.
func (m *Member) foundIfNew() {
	if founder := m.empty() && m.rank == 0 || m.detached(); !founder || m.health.inDoubt() {
		return
	}
	var others []uint64
	for _, p := range m.peers {
		if p.guest() {
			continue
		}
		if !m.live(p) || !p.said.Empty || p.said.Peers != m.list {
			return
		}
		others = append(others, p.said.ID)
	}
	if m.detached() {
		// As voters, the others could elect a leader before they have the locks.
		m.found(&pb.ConfState{Voters: []uint64{m.id}, Learners: others, AutoLeave: new(false)})
		return
	}
	m.found(&pb.ConfState{Voters: append(others, m.id), AutoLeave: new(false)})
}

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

// reconfigure makes the members those of this node's list of peers, one at a time.
//
// A new node, and one with a new disk, gets the log as a learner first, which counts for no majority.
// Then it becomes a member, and an earlier identity of the same node is removed in the same step: so a
// member that has forgotten what it acknowledged never counts.
func (m *Member) reconfigure() {
	if !m.table.serves() || m.handoffs.underWay() || m.now < m.replaceAt || len(m.conf.GetVotersOutgoing()) > 0 {
		return
	}
	m.replaceAt = m.now + m.cfg.Heartbeat/4 // not with every message
	var change pb.ConfChangeV2
	add := func(t pb.ConfChangeType, id uint64) {
		change.Changes = append(change.Changes, &pb.ConfChangeSingle{Type: t.Enum(), NodeId: new(id)})
	}
	removeOld := func(from []uint64, id uint64) {
		for _, old := range from {
			if nodeOf(old) == nodeOf(id) && old != id {
				add(pb.ConfChangeRemoveNode, old)
			}
		}
	}
	// All listed nodes are members and have the same list, and those that leave have had the time to connect.
	settled := m.now-m.startedAt >= m.cfg.StartupTimeout
	for _, p := range m.peers {
		id := p.said.ID
		if p.guest() {
			if m.live(p) && p.said.Empty && len(change.Changes) == 0 && !slices.Contains(identities(m.conf), id) {
				add(pb.ConfChangeAddLearnerNode, id)
				removeOld(m.conf.GetLearners(), id)
			}
			continue
		}
		same := m.live(p) && p.said.Peers == m.list
		if slices.Contains(m.conf.GetVoters(), id) {
			settled = settled && same
			continue
		}
		settled = false
		switch learns := slices.Contains(m.conf.GetLearners(), id); {
		case !same || len(change.Changes) > 0:
		case learns && m.eligible(p):
			m.log(slog.LevelInfo, "adding a member", slog.Int("peer", int(p.id)))
			add(pb.ConfChangeAddNode, id)
			removeOld(m.conf.GetVoters(), id)
		case !learns && p.said.Empty:
			add(pb.ConfChangeAddLearnerNode, id)
			removeOld(m.conf.GetLearners(), id)
		}
	}
	for _, id := range identities(m.conf) {
		if _, listed := m.cfg.Peers.Index(nodeOf(id)); settled && len(change.Changes) == 0 && !listed && !m.awaited(id) {
			m.log(slog.LevelInfo, "removing a member", slog.Int("id", int(nodeOf(id))))
			if p := m.peerOf(id); p != nil && m.live(p) {
				add(pb.ConfChangeAddLearnerNode, id) // so it stays ready, and its log says that it has no vote
			} else {
				add(pb.ConfChangeRemoveNode, id)
			}
		}
	}
	if len(change.Changes) > 0 {
		_ = m.raft.ProposeConfChange(&change) // if it is dropped, the next try follows
		m.replaceAt = m.now + m.cfg.FailureTimeout
	}
}

// configure applies a change of the configuration.
func (m *Member) configure(e *pb.Entry) {
	change, err := changeOf(e)
	if err != nil {
		m.env.Fail(err.Error())
		return
	}
	m.setConf(m.raft.ApplyConfChange(change))
	m.disk.flush() // after a power cut, the members of the old configuration may be gone
	m.replaceAt = min(m.replaceAt, m.now+m.cfg.Heartbeat/4)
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

// setConf takes a configuration from the log. It may be an old one, as this node is still reading the
// log, so checkList waits until the node has all that its leader has.
func (m *Member) setConf(conf *pb.ConfState) {
	shrunk := len(conf.GetVoters()) < len(m.conf.GetVoters())
	settled := len(conf.GetLearners())+len(conf.GetVotersOutgoing()) == 0
	m.conf, m.unchecked, m.checkAt = conf, true, 0
	if m.leader != 0 && (shrunk || settled) {
		voters := nodesOf(&pb.ConfState{Voters: conf.GetVoters()})
		m.log(slog.LevelInfo, "members changed", slog.String("ids", fmt.Sprint(voters)))
	}
}

// checkList ends the process if the list of peers is not the one that the cluster has. The leader has
// applied the entries up to that index.
func (m *Member) checkList(applied uint64) {
	if !m.unchecked {
		return
	}
	if m.checkAt == 0 {
		m.checkAt = applied
	}
	if m.applied < m.checkAt {
		return
	}
	m.unchecked = false
	if err := checkList(m.cfg.Peers, m.conf); err != nil {
		m.env.Fail(err.Error())
	}
}

// Check returns an error if the state belongs to another node, or to a cluster with another list.
func (s *State) Check(peers contract.List, self int) error {
	if id := peers[self].ID; nodeOf(s.ID) != id {
		return fmt.Errorf("this log is that of node %d, and this is node %d of --peers: give each node its own --state-dir, and keep its id, as in --peers HOST:PORT#%[1]d", nodeOf(s.ID), id)
	}
	conf, err := s.conf()
	if err != nil {
		return err
	}
	return checkList(peers, conf)
}

// conf returns the last configuration in the log.
func (s *State) conf() (*pb.ConfState, error) {
	conf := s.base.GetConfState()
	if conf == nil {
		return nil, nil
	}
	storage := raft.NewMemoryStorage()
	must(storage.ApplySnapshot(&pb.Snapshot{Metadata: s.base}))
	node, err := raft.NewRawNode(&raft.Config{ID: s.ID, ElectionTick: 2, HeartbeatTick: 1, Storage: storage, MaxInflightMsgs: 1, Logger: logger{}})
	must(err)
	for _, e := range s.known() {
		if e.GetType() != pb.EntryNormal {
			change, err := changeOf(e)
			if err != nil {
				return nil, err
			}
			conf = node.ApplyConfChange(change)
		}
	}
	return conf, nil
}

// checkList refuses a list of peers in which only a minority belongs to the cluster: two clusters could
// each take such a list for their own, and grant the same locks to the same clients. With only a
// minority of the cluster in the list, none of its nodes could become active.
func checkList(peers contract.List, conf *pb.ConfState) error {
	if len(conf.GetVoters()) == 0 {
		return nil
	}
	var order []uint8
	for _, p := range peers {
		order = append(order, p.ID)
	}
	members := nodesOf(conf)
	voters := nodesOf(&pb.ConfState{Voters: conf.GetVoters()})
	listed := func(nodes []uint8) (count int) {
		for _, id := range order {
			if slices.Contains(nodes, id) {
				count++
			}
		}
		return count
	}
	switch {
	case len(members) == 1 && len(order) > 1:
		return fmt.Errorf("--peers has %d nodes, but this node's log is that of a single node: run stiled --force-new-cluster to found the cluster with its locks, or stiled --discard-log to join without them", len(order))
	case listed(members) <= len(order)/2, listed(voters) <= len(voters)/2: // a learner may be a guest
		return fmt.Errorf("--peers has the nodes %v, and the cluster %v: more than half of each must be in the other; give the cluster's --peers, and change them in several steps", order, members)
	}
	return nil
}
