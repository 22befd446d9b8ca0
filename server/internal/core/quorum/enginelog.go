package quorum

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// engineLog is the raft.Storage of a member: the log as far as it is on the disk.
type engineLog struct {
	State
	readBack
}

func (l *engineLog) InitialState() (*pb.HardState, *pb.ConfState, error) {
	return l.hard, pb.EnsureConfState(l.base.GetConfState()), nil
}

func (l *engineLog) FirstIndex() (uint64, error) { return l.base.GetIndex() + 1, nil }

func (l *engineLog) LastIndex() (uint64, error) { return l.last(), nil }

func (l *engineLog) Term(index uint64) (uint64, error) {
	switch {
	case index < l.base.GetIndex():
		return 0, raft.ErrCompacted
	case index > l.last():
		return 0, raft.ErrUnavailable
	}
	return l.termOf(index), nil
}

func (l *engineLog) Snapshot() (*pb.Snapshot, error) {
	return pb.EnsureSnapshot(&pb.Snapshot{Metadata: proto.CloneOf(l.base)}), nil
}

// Entries returns none if the first one must be read from the disk, and orders that. The engine asks for such
// entries only to send them, as it has applied them. It then sends an empty message, and asks again later.
// That is beyond the contract of raft.Storage, so enginelog_test.go pins it.
func (l *engineLog) Entries(from, to, maxSize uint64) ([]*pb.Entry, error) {
	switch {
	case from <= l.base.GetIndex():
		return nil, raft.ErrCompacted
	case from >= to || to-1 > l.last():
		return nil, raft.ErrUnavailable
	case from <= l.older.last:
		return l.fromPages(from, to, maxSize), nil
	}
	return portion(l.entries, from, to, maxSize), nil
}

// portion returns consecutive entries from an index on, as many as fit the size, and one at least.
func portion(entries []*pb.Entry, from, to, maxSize uint64) []*pb.Entry {
	const header = 32 // of an entry in a message, at most
	entries = entries[from-entries[0].GetIndex():]
	count, size := 0, uint64(0)
	for count < len(entries) && entries[count].GetIndex() < to {
		size += uint64(len(entries[count].GetData())) + header
		if size > maxSize && count > 0 {
			break
		}
		count++
	}
	return entries[:count:count]
}

// compact makes the log begin after an entry, unless it does already.
func (l *engineLog) compact(index uint64, conf *pb.ConfState) {
	if index > l.base.GetIndex() {
		l.setBase(&pb.SnapshotMetadata{Index: new(index), Term: new(l.termOf(index)), ConfState: proto.CloneOf(conf)})
	}
}
