package quorum

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// Check returns an error if the state belongs to another node, or to a cluster with another list.
func (s *State) Check(peers contract.List, self int) error {
	conf, err := s.conf()
	if err != nil {
		return err
	}
	ofLog, listed := nodeOf(s.ID), peers[self].ID
	switch {
	case ofLog == listed:
		return checkList(peers, conf)
	case s.last() == 0:
		return fmt.Errorf("this log is that of node %d, and this is node %d of --peers; the log has no locks: check --state-dir and --peers, and if both are right, run stiled --discard-log", ofLog, listed)
	case len(nodesOf(conf)) == 1 && len(peers) > 1:
		return fmt.Errorf("this is node %d of --peers, but its log is that of a single node with the id %d: run stiled --discard-log to join without its locks. "+
			"To found the cluster with these locks instead, run stiled --force-new-cluster, write this node as HOST:PORT#%[2]d in the --peers of all nodes, and give each other node another id", listed, ofLog)
	}
	return fmt.Errorf("this log is that of node %d, and this is node %d of --peers: give each node its own --state-dir, and keep its id, as in --peers HOST:PORT#%[1]d", ofLog, listed)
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

// checkList ends the process if the list of peers is not the one that the cluster has. The leader has
// applied the entries up to that index.
func (m *Member) checkList(leaderApplied uint64) {
	if !m.members.takeCheck(m.applied, leaderApplied) {
		return
	}
	if err := checkList(m.cfg.Peers, m.members.conf); err != nil {
		m.env.Fail(err.Error())
	}
}
