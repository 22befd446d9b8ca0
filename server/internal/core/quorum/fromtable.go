package quorum

import (
	"encoding/binary"
	"iter"
	"math"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/core/versions"
)

// StoredTable is what a node brings along from sync mode.
type StoredTable struct {
	Locks   *locktable.Shard  // a standby, with its times as of the time 0
	Epoch   replication.Epoch // the highest that the node knows
	Version int               // of the cluster
}

// LogOf returns the batches of a log that has only a snapshot of the table, each with its index. That log is like one
// after [State.ForceNewCluster]: its node founds a cluster as soon as all its peers are empty.
//
// The cluster's clock begins at 0 with that cluster, so the leases stand still until a node is active.
func LogOf(table StoredTable, id uint64) iter.Seq2[uint64, []byte] {
	return func(yield func(uint64, []byte) bool) {
		// A log that begins at firstIndex would count as complete without its snapshot.
		const term, baseIndex = 1, firstIndex + 1
		version := max(table.Version, versions.Oldest)
		batch := AppendID(appendVersion(nil, version), id)
		batch = appendBase(batch, itemBase, &pb.SnapshotMetadata{Index: new(uint64(baseIndex)), Term: new(uint64(term))})
		index := uint64(baseIndex)
		for data := range table.entries(version) {
			if len(batch) >= maxRewritten {
				if !yield(index, batch) {
					return
				}
				batch = nil
			}
			index++
			batch = appendEntry(batch, &pb.Entry{Term: new(uint64(term)), Index: new(index), Type: pb.EntryNormal.Enum(), Data: data})
			// Only committed entries can stay on the disk when the log is read: see tail.go.
			batch = appendHard(batch, &pb.HardState{Term: new(uint64(term)), Commit: new(index)})
		}
		yield(index, append(batch, itemDetached))
	}
}

// entries returns the data of a snapshot's entries, in the order in which an active node proposes them.
func (t StoredTable) entries(version int) iter.Seq[[]byte] {
	header := func(kind byte) []byte { return binary.BigEndian.AppendUint64([]byte{kind}, 0) }
	return func(yield func([]byte) bool) {
		begin := replication.AppendRecord(header(entryBegin), &replication.Record{Kind: replication.EpochTaken, Epoch: t.Epoch})
		if !yield(begin) || !yield(binary.AppendUvarint(header(entryVersion), uint64(version))) {
			return
		}
		with := func(_ int, f func(*locktable.Shard)) { f(t.Locks) }
		source := replication.NewSource(1, with, nil, func() locktable.Time { return 0 }, (*locktable.Shard).Snapshot)
		for more := true; more; {
			var rows []byte
			rows, _, more = source.Rows(math.MaxInt, nil)
			for len(rows) > 0 {
				length := lengthOfPart(rows)
				if !yield(append(header(entryRows), rows[:length]...)) {
					return
				}
				rows = rows[length:]
			}
		}
		yield(header(entryEnd))
	}
}
