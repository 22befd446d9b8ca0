package quorum

import (
	"cmp"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/locktable"
	"github.com/stile-lock/stile/server/replication"
)

// A node that is short of space refuses new locks. So the disk keeps room for the releases and renewals of the
// locks that are held, and for the snapshot that frees the log (quorum.md 6).

// The bytes in a snapshot of a lock or a waiter, before any snapshot has shown them; and of a finished request.
const usualRow, finishedRow = 128, 26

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

// Fill is the size of the lock table, as a part of what the room is enough for. Above 1 releases and
// renewals could soon not be stored any more.
func (m *Member) Fill() float64 {
	if m.space.room == 0 {
		return 0
	}
	// A period has the table twice, and the next snapshot once more. The rest is for the changes meanwhile.
	return float64(8*m.tableBytes()) / float64(m.space.room)
}

// snapshotFits reports whether the disk could take a snapshot. One that fills the disk would free nothing.
func (m *Member) snapshotFits() bool { return m.space.room == 0 || m.tableBytes() <= m.space.free }

// tableBytes is about the length of a snapshot.
func (m *Member) tableBytes() (bytes int) {
	row := cmp.Or(m.table.row, usualRow)
	m.table.each(func(s *locktable.Shard) { bytes += (s.Grants()+s.Waiting())*row + s.Finished()*finishedRow })
	return bytes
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
