package tablefile

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// loader finds the batches of the last complete table: a snapshot, and the changes since. The batches may take several times
// the table's memory, so the loader keeps only their numbers. extent.records reads the files a second time.
type loader struct {
	batches  int     // how many were added
	table    *extent // the last complete table; nil: there is none
	snapshot *extent // a snapshot that has not ended yet; nil: there is none

	note     storedNote
	identity cluster.Identity
	uptime   time.Duration // of the last batch
	hadTable bool
	err      error
}

// extent says which batches make a table. The batches of the files are numbered from 1.
type extent struct {
	first, endOfSnapshot int
	last                 int
	header               header // of the last batch

	rows, changes replication.RowCount
	bytes         int64
}

var errNoSnapshot = errors.New("the file with its last snapshot is missing")

// add takes the next batch.
func (l *loader) add(data []byte) {
	if l.err != nil {
		return
	}
	var b batch
	b, l.err = decodeBatch(data)
	if l.err != nil {
		return
	}
	l.batches++
	l.uptime = b.uptime
	l.hadTable = l.hadTable || b.flags&(hadTable|continues) != 0
	if b.flags&hasNote != 0 {
		l.note, l.identity = b.note, b.identity
	}
	if l.table != nil {
		l.table.bytes += int64(len(data))
	}
	if b.flags&continues != 0 && l.table != nil {
		l.table.extend(l.batches, &b, false)
	}
	if b.flags&begins != 0 {
		l.snapshot = &extent{first: l.batches}
	}
	if b.flags&inSnapshot == 0 || l.snapshot == nil {
		return
	}
	l.snapshot.extend(l.batches, &b, true)
	l.snapshot.bytes += int64(len(data))
	if b.flags&ends != 0 {
		l.snapshot.endOfSnapshot = l.batches
		l.table, l.snapshot = l.snapshot, nil
	}
}

// extend adds a batch. withRows is false if the batch's rows belong to a later snapshot, so that only its changes count.
func (e *extent) extend(number int, b *batch, withRows bool) {
	e.last, e.header = number, b.header
	for kind, records := range b.eachSection {
		switch {
		case kind == changesSection:
			e.changes.Add(records)
		case withRows:
			e.rows.Add(records)
		}
	}
}

// has reports whether the changes of a batch belong to the table, and whether the rows of that batch do.
func (e *extent) has(number int, f flags) (changes, rows bool) {
	if number <= e.endOfSnapshot {
		isPart := number >= e.first && f&inSnapshot != 0
		return isPart, isPart
	}
	return number <= e.last && f&continues != 0, false
}

// whole returns the last complete table, or an empty extent.
func (l *loader) whole() extent {
	if l.table == nil {
		return extent{}
	}
	return *l.table
}

// tableIsInLast reports whether so many of the last batches are enough for the table.
func (l *loader) tableIsInLast(batches int) bool {
	return l.table != nil && l.table.first > l.batches-batches
}

// check is called after the last add. It returns why the batches make no usable table.
func (l *loader) check() error {
	if l.err == nil && l.table == nil && l.hadTable {
		return errNoSnapshot
	}
	return l.err
}

// batchReader passes the batches of the files to a function, in order.
type batchReader func(each func(data []byte)) error

// readerOf reads the files as they are when it is called.
func readerOf(fs wal.RenamingFS) batchReader {
	return func(each func([]byte)) error { return wal.ReadWithSpare(fs, each) }
}

// saved returns the table. boot is Config.Boot, and now is the reading of Config.Clock.
func (l *loader) saved(read batchReader, boot uint64, now time.Duration) *cluster.Saved {
	n, table := l.note, l.whole()
	s := &cluster.Saved{
		Position: table.header.position, DownFor: -1,
		Note:    cluster.Note{Epoch: n.Epoch, Term: n.Term, Awaited: n.Awaited, Sole: n.Sole, Gaps: n.Gaps, Identity: l.identity},
		Records: func(each func(*replication.Record)) error { return table.records(read, each) },
	}
	if boot != 0 && boot == n.Boot {
		s.DownFor = now - l.uptime
	}
	return s
}

var errChanged = errors.New("its files have changed while they were read")

// records is cluster.Saved.Records.
func (e *extent) records(read batchReader, each func(*replication.Record)) error {
	var number int
	var last header
	var failure error
	var rec replication.Record
	err := read(func(data []byte) {
		number++
		if failure != nil || number < e.first || number > e.last {
			return
		}
		var b batch
		b, failure = decodeBatch(data)
		last = b.header
		hasChanges, hasRows := e.has(number, b.flags)
		age := max(0, e.header.clock-b.clock)
		for kind, records := range b.eachSection {
			isWanted := kind == changesSection && hasChanges || hasRows
			for isWanted && len(records) > 0 {
				records, failure = replication.DecodeRecord(records, &rec)
				if failure != nil {
					failure = fmt.Errorf("%w: %w", errMalformed, failure)
					return
				}
				backdate(&rec.Change, age)
				each(&rec)
			}
		}
	})
	if err == nil && failure == nil && (number < e.last || last != e.header) {
		return errChanged
	}
	return cmp.Or(err, failure)
}

// backdate updates the times of a change that was written age ago: its lease and its wait have that much less left.
func backdate(c *locktable.Change, age time.Duration) {
	if c.Kind == locktable.LeasesExtended {
		return
	}
	c.Age += age
	c.Lease = max(0, c.Lease-age)
	if c.Wait != locktable.Forever {
		c.Wait = max(0, c.Wait-age)
	}
}
