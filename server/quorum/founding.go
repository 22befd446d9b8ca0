package quorum

import (
	"fmt"
	"log/slog"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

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
	m.disk.add(&pb.Message{Term: new(m.engine.term + 1), Commit: new(max(base.GetIndex(), state.older.last))})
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
