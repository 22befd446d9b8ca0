package tablefile

import (
	"errors"
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// loader finds the batches of the last whole table: its snapshot, and the changes since.
type loader struct {
	table    []part
	snapshot []part // of one that has not ended yet
	last     header // of the last batch of the table

	note     storedNote
	uptime   time.Duration // of the last batch
	hadTable bool
	bytes    int64 // since the table's snapshot began
	err      error
}

// part is a batch as a part of a table.
type part struct {
	sections []byte
	clock    time.Duration
	withRows bool // false: its rows are those of a later snapshot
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
	l.uptime, l.bytes = b.uptime, l.bytes+int64(len(data))
	l.hadTable = l.hadTable || b.flags&(hadTable|continues) != 0
	if b.flags&hasNote != 0 {
		l.note = b.note
	}
	if b.flags&continues != 0 && l.table != nil {
		l.table, l.last = appendPart(l.table, part{b.sections, b.clock, false}), b.header
	}
	if b.flags&begins != 0 {
		l.snapshot = []part{}
	}
	if b.flags&inSnapshot == 0 || l.snapshot == nil {
		return
	}
	l.snapshot = appendPart(l.snapshot, part{b.sections, b.clock, true})
	if b.flags&ends != 0 {
		l.table, l.snapshot, l.last = l.snapshot, nil, b.header
		l.bytes = 0
		for _, p := range l.table {
			l.bytes += int64(len(p.sections))
		}
	}
}

func appendPart(parts []part, p part) []part {
	if len(p.sections) == 0 {
		return parts
	}
	return append(parts, p)
}

// check follows the last add.
func (l *loader) check() error {
	if l.err == nil && l.table == nil && l.hadTable {
		return errNoSnapshot
	}
	return l.err
}

// saved returns the table. The boot clock of the boot shows now.
func (l *loader) saved(boot uint64, now time.Duration) *cluster.Saved {
	n := l.note
	s := &cluster.Saved{
		Position: l.last.position, Records: l.records, DownFor: -1,
		Note: cluster.Note{Epoch: n.Epoch, Term: n.Term, Awaited: n.Awaited, Sole: n.Sole, Gaps: n.Gaps},
	}
	if boot != 0 && boot == n.Boot {
		s.DownFor = now - l.uptime
	}
	return s
}

// sections yields the sections of the table, each with its kind and with its age at the last write.
func (l *loader) sections(yield func(kind byte, records []byte, age time.Duration) bool) {
	for _, p := range l.table {
		for rest := p.sections; len(rest) > 0; {
			var kind byte
			var records []byte
			kind, records, rest, _ = nextSection(rest) // decodeBatch has checked it
			if (kind == changesSection || p.withRows) && !yield(kind, records, max(0, l.last.clock-p.clock)) {
				return
			}
		}
	}
}

// records is cluster.Saved.Records.
func (l *loader) records(yield func(*replication.Record) bool) {
	var rec replication.Record
	l.sections(func(_ byte, records []byte, age time.Duration) bool {
		for len(records) > 0 {
			records, _ = replication.DecodeRecord(records, &rec) // likewise
			backdate(&rec.Change, age)
			if !yield(&rec) {
				return false
			}
		}
		return true
	})
}

// backdate gives a change the times that it has after a while.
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
