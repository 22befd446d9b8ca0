package quorum

import (
	"cmp"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/versions"
	"github.com/stile-lock/stile/server/locktable"
	"github.com/stile-lock/stile/server/replication"
)

// The disk has one period of the log and the next snapshot, and a period has changes and a snapshot. Each node
// sizes the periods by the room on its own disk. The active node takes no more locks than fit (quorum.md 6).

const (
	// minPeriod keeps a full disk from causing one snapshot after the other.
	minPeriod = 64 << 10

	// The bytes in a snapshot of a lock or a waiter, before any snapshot has shown them; and of a finished request.
	usualRow, finishedRow = 128, 26
)

// space is the disk of the log.
type space struct {
	room  int // the size of the log and the free space; 0: unknown
	free  int
	table int  // what tableBytes said at the last SetSpace, or at the end of a later snapshot
	short bool // see ShortOfSpace
}

// SetSpace reports how many bytes the log has on its disk, and how many are free there.
func (m *Member) SetSpace(now Time, used, free int) {
	m.pass(now)
	m.space.room, m.space.free = max(used+free, 1), free
	m.space.table = m.tableBytes()
	// The second test is for rows that are far longer than those before, and for other programs' files.
	m.space.short = m.Fill() > 1 || free < m.space.room/4
	m.step()
}

// ShortOfSpace reports whether the disk had no room for further locks at the last SetSpace.
func (m *Member) ShortOfSpace() bool { return m.space.short }

// snapshotFits reports whether the disk could take a snapshot. One that fills the disk would free nothing.
func (m *Member) snapshotFits() bool { return m.space.room == 0 || m.tableBytes() <= m.space.free }

// outgrown reports whether the log is longer than a period, and a snapshot would help.
func (m *Member) outgrown() bool { return m.table.bytes > m.period() && m.snapshotFits() }

// period is how many bytes the log has when the next snapshot begins.
func (m *Member) period() int {
	size := m.table.size
	period := max(m.cfg.SnapshotAfter, 4*size)
	inMemory := m.cfg.MaxLog
	if m.cfg.Read != nil && m.version >= versions.LogOnDisk {
		inMemory = 0
	}
	for _, limit := range []int{m.space.room / 6, inMemory} {
		if limit > 0 {
			period = min(period, max(limit, 2*m.nextSize()+minPeriod))
		}
	}
	return period
}

// nextSize is the length of the last snapshot, less the share by which the table has shrunk since.
func (m *Member) nextSize() int {
	t := &m.table
	if m.space.room == 0 || m.space.table >= t.estimate {
		return t.size
	}
	return int(float64(t.size) * float64(m.space.table) / float64(t.estimate))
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
	if m.space.room == 0 {
		return 0
	}
	// A period has the table twice, and the next snapshot once more. The rest is for the changes meanwhile.
	return float64(8*m.tableBytes()) / float64(m.space.room)
}

// tableBytes is about the length of a snapshot.
func (m *Member) tableBytes() (bytes int) {
	row := cmp.Or(m.table.row, usualRow)
	m.table.each(func(s *locktable.Shard) { bytes += (s.Grants()+s.Waiting())*row + s.Finished()*finishedRow })
	return bytes
}
