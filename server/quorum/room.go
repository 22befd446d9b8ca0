package quorum

import (
	"cmp"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/versions"
	"github.com/stile-lock/stile/server/locktable"
	"github.com/stile-lock/stile/server/replication"
)

// The disk has up to two periods of the log, and a period has changes and a snapshot. The active node
// sizes the periods by the room on its own disk, and takes no more locks than fit (quorum.md 6).

const (
	// minPeriod keeps a full disk from causing one snapshot after the other.
	minPeriod = 64 << 10

	// The bytes in a snapshot of a lock or a waiter, before any snapshot has shown them; and of a finished request.
	usualRow, finishedRow = 128, 26
)

// SetRoom reports how many bytes the log may have: its present size and the free space.
func (m *Member) SetRoom(now Time, bytes int) {
	m.pass(now)
	m.room = max(bytes, 1)
	m.step()
}

// period is how many bytes the log has when the next snapshot begins.
func (m *Member) period() int {
	size := m.table.size
	period := max(m.cfg.SnapshotAfter, 4*size)
	inMemory := m.cfg.MaxLog
	if m.cfg.Read != nil && m.version >= versions.LogOnDisk {
		inMemory = 0
	}
	for _, limit := range []int{m.room / 6, inMemory} {
		if limit > 0 {
			period = min(period, max(limit, 2*size+minPeriod))
		}
	}
	return period
}

// sampleRow lets the first row of a part of a snapshot count for the average.
func (t *table) sampleRow(e *pb.Entry) {
	var rec replication.Record
	rows := e.GetData()[entryHeader:]
	rest, err := replication.DecodeRecord(rows, &rec)
	if kind := rec.Change.Kind; err == nil && (kind == locktable.GrantMade || kind == locktable.WaiterQueued) {
		length := len(rows) - len(rest)
		t.row = (7*cmp.Or(t.row, length) + length + 7) / 8
	}
}

// Fill is the size of the lock table, as a part of what the room is enough for. Above 1 releases and
// renewals could soon not be stored any more.
func (m *Member) Fill() float64 {
	if m.room == 0 {
		return 0
	}
	bytes, row := 0, cmp.Or(m.table.row, usualRow)
	m.table.each(func(s *locktable.Shard) { bytes += (s.Grants()+s.Waiting())*row + s.Finished()*finishedRow })
	// Two periods have the table four times. The rest is for the changes during a snapshot.
	return float64(8*bytes) / float64(m.room)
}
