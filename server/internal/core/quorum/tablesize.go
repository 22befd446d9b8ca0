package quorum

import (
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// The table counts its rows, but not their bytes, which would slow each acquire. So the last snapshot says how long
// its rows are. Further rows count as no longer than usual, or else a few long ones would make a node refuse many
// short ones. Longer rows can take only one period of the log before the next snapshot shows them, and the room has
// a margin for that.

// usualRow is the bytes in a snapshot of a lock or a waiter, before any snapshot has shown them.
const usualRow = 128

// rowCount counts the locks and the waiters in a snapshot. A sample would not do: the oldest locks come first, and a
// leak has the newest.
type rowCount struct{ replication.RowCount }

// bytesOf estimates the length of so many rows.
func (c rowCount) bytesOf(rows int) int {
	if c.Rows == 0 {
		return rows * usualRow
	}
	shown := min(rows, c.Rows)
	return shown*c.Average() + (rows-shown)*min(c.Average(), usualRow)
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
	if t.openRows.Bytes > t.lastRows.Bytes {
		// The snapshot under way has outgrown the last one, and a leak must not go on until its end. Before that
		// it would mislead, because its first rows are the oldest.
		bytes = max(bytes, rows*t.openRows.Average())
	}
	return bytes + finished*replication.FinishedRow
}
