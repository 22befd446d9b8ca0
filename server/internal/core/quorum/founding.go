package quorum

import (
	"log/slog"

	pb "go.etcd.io/raft/v3/raftpb"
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
	m.log(slog.LevelInfo, "formed a new cluster", slog.String("peers", m.list))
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
