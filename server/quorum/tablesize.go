package quorum

import (
	"cmp"

	"github.com/stile-lock/stile/server/locktable"
	"github.com/stile-lock/stile/server/replication"
)

// The table counts its rows, but not their bytes, which would slow each acquire. So the last snapshot says how long
// a row is. Longer rows can take only one period of the log before the next snapshot shows them, and the room has a
// margin for that.

// The bytes in a snapshot of a lock or a waiter, before any snapshot has shown them; and of a finished request.
const usualRow, finishedRow = 128, 26

// rowLength is the average length of a lock or a waiter in a snapshot.
type rowLength struct {
	last        int // in the last complete snapshot that had any, 0 if there was none
	rows, bytes int // of the snapshot under way
}

// add counts a part of a snapshot. A sample would not do: the oldest locks come first, and a leak has the newest.
func (l *rowLength) add(part []byte) {
	var rec replication.Record
	for len(part) > 0 {
		rest, err := replication.DecodeRecord(part, &rec)
		if err != nil {
			return // a node that needs these rows reports that
		}
		if kind := rec.Change.Kind; kind == locktable.GrantMade || kind == locktable.WaiterQueued {
			l.rows++
			l.bytes += len(part) - len(rest)
		}
		part = rest
	}
}

func (l *rowLength) beginSnapshot() { l.rows, l.bytes = 0, 0 }

func (l *rowLength) endSnapshot() { l.last = cmp.Or(l.soFar(), l.last) }

func (l *rowLength) soFar() int {
	if l.rows == 0 {
		return 0
	}
	return (l.bytes + l.rows - 1) / l.rows
}

// average lets a snapshot under way count only if its rows are longer.
func (l *rowLength) average() int { return max(cmp.Or(l.last, usualRow), l.soFar()) }

// tableBytes is about the length of a snapshot.
func (m *Member) tableBytes() (bytes int) {
	row := m.table.row.average()
	m.table.each(func(s *locktable.Shard) { bytes += (s.Grants()+s.Waiting())*row + s.Finished()*finishedRow })
	return bytes
}
