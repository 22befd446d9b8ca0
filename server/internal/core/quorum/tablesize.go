package quorum

import (
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// The table counts its rows, but not their bytes, which would slow each acquire. So the last snapshot says how long
// its rows are. Further rows count as no longer than usual, or else a few long ones would make a node refuse many
// short ones. Longer rows can take only one period of the log before the next snapshot shows them, and the room has
// a margin for that.

// The bytes in a snapshot of a lock or a waiter, before any snapshot has shown them; and of a finished request.
const usualRow, finishedRow = 128, 26

// rowCount counts the locks and the waiters in a snapshot.
type rowCount struct{ rows, bytes int }

// add counts a part of the snapshot. A sample would not do: the oldest locks come first, and a leak has the newest.
func (c *rowCount) add(part []byte) {
	var rec replication.Record
	for len(part) > 0 {
		rest, err := replication.DecodeRecord(part, &rec)
		if err != nil {
			return // a node that needs these rows reports that
		}
		if kind := rec.Change.Kind; kind == locktable.GrantMade || kind == locktable.WaiterQueued {
			c.rows++
			c.bytes += len(part) - len(rest)
		}
		part = rest
	}
}

func (c rowCount) average() int { return (c.bytes + c.rows - 1) / c.rows }

// bytesOf estimates the length of so many rows.
func (c rowCount) bytesOf(rows int) int {
	if c.rows == 0 {
		return rows * usualRow
	}
	shown := min(rows, c.rows)
	return shown*c.average() + (rows-shown)*min(c.average(), usualRow)
}

// tableBytes is about the length of a snapshot.
func (m *Member) tableBytes() int {
	t := &m.table
	rows, finished := 0, 0
	t.each(func(s *locktable.Shard) {
		rows += s.Grants() + s.Waiting()
		finished += s.Finished()
	})
	bytes := t.lastRows.bytesOf(rows)
	if t.openRows.bytes > t.lastRows.bytes {
		// The snapshot under way has outgrown the last one, and a leak must not go on until its end. Before that
		// it would mislead, because its first rows are the oldest.
		bytes = max(bytes, rows*t.openRows.average())
	}
	return bytes + finished*finishedRow
}
