package replication

import "github.com/stile-lock/stile/server/internal/core/locktable"

// FinishedRow is the usual length of the row of a finished request.
const FinishedRow = 26

// RowCount counts the locks and the waiters among encoded records, and their bytes.
type RowCount struct{ Rows, Bytes int }

// Add counts whole records.
func (c *RowCount) Add(records []byte) {
	for n := recordLen(records); n > lengthLen; n = recordLen(records) {
		kind := locktable.ChangeKind(records[lengthLen]) &^ (wireWithValue | wireWithOwner)
		if kind == locktable.GrantMade || kind == locktable.WaiterQueued {
			c.Rows++
			c.Bytes += n
		}
		records = records[n:]
	}
}

// Average is the length of a row, 0 if there is none.
func (c RowCount) Average() int { return (c.Bytes + max(c.Rows, 1) - 1) / max(c.Rows, 1) }
