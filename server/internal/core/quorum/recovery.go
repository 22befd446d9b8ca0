package quorum

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// checkLog reports whether this node's log has an entry that the node has acknowledged. A heartbeat of
// the engine names such an entry, and send adds its term if the leader still has it.
func (m *Member) checkLog(heartbeat *pb.Message) bool {
	index := heartbeat.GetCommit()
	term, err := m.storage.Term(index)
	differs := err == nil && heartbeat.LogTerm != nil && term != heartbeat.GetLogTerm()
	switch {
	case differs && index <= m.engine.commit:
		m.env.Fail(fmt.Sprintf("the cluster has lost changes that this node has as committed (entry %d), so locks may have two holders: "+
			"another node's disk has lost data, or was restored from a backup; run stiled --discard-log here to join again", index))
	case differs, errors.Is(err, raft.ErrUnavailable):
		m.discard()
	default:
		return true
	}
	return false
}

// awaitsLogCheck reports whether this node has just started, and another one may be active. Its log
// may be from a backup, so it takes no part in elections while that node has the time for checkLog.
func (m *Member) awaitsLogCheck() bool {
	return m.now-m.startedAt < m.cfg.StartupTimeout && slices.ContainsFunc(m.peers, func(p *peer) bool {
		return !p.gone && !p.ended && (p.said.ID == 0 || p.said.Role == contract.Active)
	})
}

// discard replaces the log with an empty one under a new identity, as if the disk were new. Ending the
// process would not do: its supervisor would start it again, and it could vote with the outdated log.
func (m *Member) discard() {
	m.log(slog.LevelError, "discarded an outdated log",
		slog.String("reason", "it lacks changes that this node had acknowledged: the disk has lost data, or was restored from a backup"))
	m.beginEmpty()
}

// beginEmpty starts the engine again, with an empty log and a new identity.
func (m *Member) beginEmpty() {
	m.changed(raft.SoftState{RaftState: raft.StateFollower})
	m.id = NewID(m.cfg.Self, m.id*31+m.cfg.Incarnation)
	m.setStorage(State{})
	m.disk = disk{busy: m.disk.busy, began: m.disk.began, rewrite: m.disk.rewrite, rewriting: m.disk.rewriting, compactTo: math.MaxUint64}
	m.applied = 0
	m.table.clock = 0 // the next log may be that of a younger cluster, whose leases would all seem to have ended
	m.table.clear()
	m.restart()
	m.begin()
}

// ForceNewCluster returns a batch that takes the log out of its cluster, and gives it a new identity.
// Once the batch is appended, the node founds a new cluster with the locks in this log as soon as all
// its peers are empty. It returns an error if the log has no complete lock table.
func (s *State) ForceNewCluster(random uint64) ([]byte, error) {
	endsSnapshot := func(e *pb.Entry) bool { return kindOf(e) == entryEnd }
	if s.base.GetIndex() != firstIndex && !slices.ContainsFunc(s.known(), endsSnapshot) {
		return nil, errors.New("this log has no complete lock table: use another node. " +
			"Only if no node has a complete one, run stiled --discard-log on all nodes, which frees all locks")
	}
	return AppendID([]byte{itemDetached}, NewID(nodeOf(s.ID), random)), nil
}

// Detached reports whether the log is from ForceNewCluster, and has founded no cluster yet.
func (s *State) Detached() bool {
	conf, err := s.conf()
	return err == nil && len(conf.GetVoters()) == 0 && s.last() > 0
}

// detach removes all members from the log. Its entries count as uncommitted until the new cluster
// commits them, except those before the tail.
func (s *State) detach() {
	s.base = &pb.SnapshotMetadata{Index: new(s.base.GetIndex()), Term: new(s.base.GetTerm())}
	s.hard = &pb.HardState{Term: new(s.hard.GetTerm()), Commit: new(s.base.GetIndex())}
	for _, e := range s.known() {
		if e.GetType() != pb.EntryNormal {
			e.Type, e.Data = pb.EntryNormal.Enum(), nil
		}
	}
}

// detached reports whether the member has a log from ForceNewCluster, and no cluster yet.
func (m *Member) detached() bool {
	if m.members.known() {
		return false
	}
	last, err := m.storage.LastIndex()
	must(err)
	return last > 0
}

// Position returns the term and the index of the log's last entry, as "term/index".
func (s *State) Position() string {
	return fmt.Sprintf("%d/%d", s.termOf(s.last()), s.last())
}
