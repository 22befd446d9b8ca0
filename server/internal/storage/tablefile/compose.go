package tablefile

import (
	"math"
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

const (
	// A batch has at least leastRows bytes of a snapshot, and rowsPerChange times as many as it has of changes. So the
	// changes during a snapshot need little space, and an answer waits for few rows.
	leastRows, mostRows = 32 << 10, 1 << 20
	rowsPerChange       = 4
)

// composer makes the batches.
type composer struct {
	table Table

	log    *replication.Log    // of the present table; nil: there is none
	reader *replication.Reader // nil: the next snapshot begins at the end of the log
	rows   replication.Source  // of the snapshot under way; nil: there is none

	whole    bool                 // the batches so far make the table at position
	hadTable bool                 // they have made some table
	position replication.Position // of the last change in them
	note     cluster.Note

	clock, clockAt time.Duration // of the table, and the uptime at which that was so

	sizes   tableSize
	flags   flags // of the batch in buf
	buf     []byte
	portion []byte
}

// begin begins a batch. It has the note if that is not nil.
func (c *composer) begin(boot uint64, note *cluster.Note) {
	c.buf = append(c.buf[:0], make([]byte, headerLen)...)
	c.flags = 0
	if c.whole {
		c.flags |= continues
	}
	if c.hadTable {
		c.flags |= hadTable
	}
	if note != nil {
		c.flags |= hasNote
		c.buf = appendNote(c.buf, boot, note)
	}
}

// finish returns the batch. The clock is read after the changes, or they would seem older than they are.
func (c *composer) finish(now time.Duration) []byte {
	c.advanceClock(now)
	h := header{flags: c.flags, clock: c.clock, uptime: now, position: c.position}
	h.put(c.buf)
	return c.buf
}

func (c *composer) advanceClock(now time.Duration) {
	if c.log != nil {
		c.clock += now - c.clockAt
	}
	c.clockAt = now
}

// follow turns to another log. The one before is complete. The batch must be empty, unless the turn continues.
func (c *composer) follow(t turn, now time.Duration) {
	c.advanceClock(now)
	c.rows = nil // their positions are those of the log before
	if t.continues {
		c.addChanges(math.MaxUint64)
	}
	c.log, c.reader = t.log, nil
	if !t.continues || !c.whole {
		c.loseTrack()
		return
	}
	var err error
	c.reader, err = t.log.NewReader()
	if err != nil {
		c.loseTrack()
		return
	}
	c.position = replication.Position{Term: t.log.Term(), Pos: c.reader.Pos()}
}

// loseTrack is called when the further changes don't fit the batches so far. The next snapshot mends that.
func (c *composer) loseTrack() {
	c.whole, c.reader, c.rows = false, nil, nil
	c.flags &^= continues | begins | inSnapshot
}

// beginSnapshot is for the first batch of a file.
func (c *composer) beginSnapshot() {
	if c.reader == nil {
		c.reader = c.log.NewReaderAtEnd()
		c.position = replication.Position{Term: c.log.Term(), Pos: c.reader.Pos()}
	}
	c.rows = replication.NewSource(c.table.Shards(), c.table.With, c.log, c.table.Now, (*locktable.Shard).Snapshot)
	c.flags |= begins
	c.sizes.beginSnapshot()
}

// addChanges adds the changes up to a position, as far as the log has them now.
func (c *composer) addChanges(last uint64) {
	if c.reader == nil {
		return
	}
	var start int
	var err error
	c.buf, start = beginSection(c.buf, changesSection)
	for last = min(last, c.log.Pos()); c.reader.Pos() < last && err == nil; {
		c.buf, err = c.reader.Read(c.buf, replication.MaxFrame, last)
	}
	c.sizes.since.Add(c.buf[start+sectionHeaderLen:])
	c.buf = endSection(c.buf, start)
	c.position.Pos = c.reader.Pos()
	if err != nil {
		c.loseTrack()
	}
}

// addRows adds the next rows of the snapshot, each after the changes up to the position at which it was true. It
// reports whether they are the last ones.
func (c *composer) addRows() (complete bool) {
	limit := len(c.buf) + min(max(rowsPerChange*len(c.buf), leastRows), mostRows)
	for len(c.buf) < limit {
		var at uint64
		var more bool
		c.portion, at, more = c.rows.Rows(mostRows, c.portion[:0]) // a whole portion, so that no change comes between its rows
		c.addChanges(at)
		if c.rows == nil {
			return false
		}
		var start int
		c.buf, start = beginSection(c.buf, rowsSection)
		c.buf = endSection(append(c.buf, c.portion...), start)
		c.sizes.open.Add(c.portion)
		if !more {
			return true
		}
	}
	return false
}

// endSnapshot makes the batch the last one of the snapshot.
func (c *composer) endSnapshot() {
	c.flags |= ends
	c.rows, c.portion = nil, nil
	c.whole, c.hadTable = true, true
	c.sizes.endSnapshot()
}
