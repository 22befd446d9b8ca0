package tablefile

import (
	"math"
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

const (
	// During a snapshot, a batch has rowsPerChange times as many bytes of rows as of changes, within these bounds. So the
	// snapshot ends before the changes take much space, and an answer waits for the flush of only a few rows.
	leastRows, mostRows = 32 << 10, 1 << 20
	rowsPerChange       = 8
)

// composer makes the batches.
type composer struct {
	table Table

	log    *replication.Log    // has the changes of the present table; nil: the node has no current table
	reader *replication.Reader // of that log; nil: no changes are written until the next snapshot begins
	rows   replication.Source  // of the snapshot under way; nil: there is none

	hasAllRows bool // the batches have all rows of that snapshot

	whole    bool                 // the batches so far contain the complete table as of position
	hadTable bool                 // the batches so far contain a complete table, which may be outdated
	position replication.Position // of the last change in the batches
	note     cluster.Note

	clock   time.Duration // the table's clock, which runs only while log is not nil (sync-mode.md 5)
	clockAt time.Duration // the reading of Config.Clock when clock was last advanced

	sizes      tableSize
	flags      flags // of the batch in buf
	buf        []byte
	sectionsAt int // in buf
	portion    []byte
	forLog     []byte // the part of buf that is no part of a snapshot
}

// begin begins a batch, with the note unless note is nil.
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
		c.addNote(boot, note)
	}
	c.sectionsAt = len(c.buf)
}

func (c *composer) addNote(boot uint64, note *cluster.Note) {
	c.flags |= hasNote
	c.buf = appendNote(c.buf, boot, note)
	if note.Identity.ID != 0 {
		c.flags |= hasIdentity
		c.buf = appendIdentity(c.buf, &note.Identity)
	}
}

// logBatch returns the batch for the log's file. It has no rows, and has the changes only if they continue the table in that file.
// stamp completes it.
func (c *composer) logBatch() []byte {
	if c.flags&(continues|inSnapshot) == continues {
		return c.buf
	}
	c.forLog = appendLogPart(c.forLog[:0], c.buf, c.sectionsAt, c.flags)
	return c.forLog
}

// appendLogPart appends a batch without the sections that only a snapshot needs.
func appendLogPart(to, data []byte, sectionsAt int, f flags) []byte {
	to = append(to, data[:sectionsAt]...)
	all := batch{sections: data[sectionsAt:]}
	for kind, records := range all.eachSection {
		if kind == changesSection && f&continues != 0 {
			withHeader, start := beginSection(to, kind)
			to = endSection(append(withHeader, records...), start)
		}
	}
	return to
}

// stamp writes the header of a batch. now must have been read after the changes were added, or they would seem older than they are.
func (c *composer) stamp(data []byte, f flags, now time.Duration) {
	c.advanceClock(now)
	h := header{flags: f, clock: c.clock, uptime: now, position: c.position}
	h.put(data)
}

func (c *composer) advanceClock(now time.Duration) {
	if c.log != nil {
		c.clock += now - c.clockAt
	}
	c.clockAt = now
}

// follow switches to another replication log. The previous log gets no more changes. If the new log continues the previous one,
// the batch gets the rest of the previous log. Otherwise the batch must be empty.
func (c *composer) follow(to logSwitch, now time.Duration) {
	c.advanceClock(now)
	c.rows, c.hasAllRows = nil, false // a snapshot under way is given up, because its rows have positions of the previous log
	if to.continues {
		c.addChanges(math.MaxUint64)
	}
	c.log, c.reader = to.log, nil
	if !to.continues || !c.whole {
		c.loseTrack()
		return
	}
	var err error
	c.reader, err = to.log.NewReader()
	if err != nil {
		c.loseTrack()
		return
	}
	c.position = replication.Position{Term: to.log.Term(), Pos: c.reader.Pos()}
}

// loseTrack is called when the next changes don't continue the table in the files. No changes are written until a snapshot begins.
func (c *composer) loseTrack() {
	c.whole, c.reader, c.rows, c.hasAllRows = false, nil, nil, false
	c.flags &^= continues | begins | inSnapshot
}

// dropSnapshot gives up the snapshot under way, if there is one.
func (c *composer) dropSnapshot() {
	c.rows, c.hasAllRows = nil, false
	if !c.whole {
		c.loseTrack()
	}
}

// beginSnapshot makes the batch the first one of a snapshot.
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

// addRows adds the next rows of the snapshot, and reports whether they are the last ones. The table changes while its rows are
// read, so each portion of rows follows the changes that were made before that portion was read.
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

// endSnapshot is called when the files have the whole snapshot.
func (c *composer) endSnapshot() {
	c.rows, c.hasAllRows, c.portion, c.forLog = nil, false, nil, nil
	c.whole, c.hadTable = true, true
	c.sizes.endSnapshot()
}
