package tablefile

import (
	"errors"
	"fmt"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// These sizes are multiples of Config.Unit, which is 1 KiB in a real node.
const (
	// A snapshot is due when the changes since the last one take both leastChanges and changesPerTable times the table's size.
	leastChanges    = 4096
	changesPerTable = 4

	// margin is added to each estimate of the space for a snapshot. It is also the step in which space is reserved.
	margin = 256
	// mostReserved bounds the reserved space, because cutting that space off a file delays a flush.
	mostReserved = 8192
	// leftFree is never reserved: the epoch file needs it.
	leftFree = 64
	// leastCapacity is what a node needs beside two and a half times its table. With less, the node is short of space.
	leastCapacity = 2048

	// measureEvery is how much may be written before the volume is measured again.
	measureEvery = 64
)

// unlimited stands for the free space of a volume that doesn't tell.
const unlimited = 1 << 60

// ownContent is what the messages call the table when it fills its volume.
const ownContent = "the locks"

var errNoRoom = errors.New("the disk has no room for a snapshot of it")

// tableSize estimates how many bytes the next snapshot takes. The lock table knows only the number of its rows, so their
// length is taken from the rows that were written.
type tableSize struct {
	last  replication.RowCount // the rows of the last complete snapshot
	since replication.RowCount // the rows that changes have added since that snapshot began

	// These two are about the snapshot that is being written.
	open    replication.RowCount // its rows so far
	covered replication.RowCount // the part of since that was counted before this snapshot began, and that it replaces
}

func (t *tableSize) beginSnapshot() {
	t.open = replication.RowCount{}
	t.covered = t.since
}

func (t *tableSize) endSnapshot() {
	t.last = t.open
	t.since = replication.RowCount{Rows: t.since.Rows - t.covered.Rows, Bytes: t.since.Bytes - t.covered.Bytes}
}

// usualRow is the least length that is assumed for a row that was never written, as in a table from another node.
const usualRow = 64

// bytesOf takes the number of the table's locks and waiters, and the number of its finished requests.
func (t *tableSize) bytesOf(rows, finished int) int64 {
	known := t.last.Rows + t.since.Rows
	average := max(t.last.Average(), t.since.Average())
	bytes := min(rows*average, t.last.Bytes+t.since.Bytes)
	if rows > known {
		bytes += (rows - known) * max(average, t.open.Average(), usualRow)
	}
	return int64(bytes + finished*replication.FinishedRow)
}

// space is what a File knows of its volume.
type space struct {
	used       int64 // the bytes written since the last complete snapshot began
	inSnapshot int64 // the bytes written since the latest snapshot began, complete or not

	measurement
	sinceMeasured int64 // the bytes written since the measurement
	locks         int   // in the table at the measurement
	removed       wal.RemovedFiles
}

// measurement is the space of the files and their volume, beside the size of the table.
type measurement struct {
	wal.Space
	table int64 // the estimated bytes of a snapshot
}

func (s *space) add(bytes int64, f flags) {
	s.used += bytes
	s.inSnapshot += bytes
	s.sinceMeasured += bytes
	if f&ends != 0 {
		s.used = s.inSnapshot
	}
}

func (s *space) isOutdated(unit int64) bool { return s.sinceMeasured >= measureEvery*unit }

// forSnapshot is the space for the next snapshot, and for the changes that are written during that snapshot.
func (f *File) forSnapshot() int64 { return f.space.table*5/4 + margin*f.cfg.Unit }

// writable is the space that the next batches can take.
func (f *File) writable() int64 { return f.wal.Unused() + f.space.Free }

// snapshotFits asks for less space than forSnapshot. A snapshot is due when the space falls below forSnapshot, and must still fit then.
func (f *File) snapshotFits() bool { return f.writable() >= f.space.table*9/8+leftFree*f.cfg.Unit }

// wantsSnapshot reports whether a snapshot is due and fits. A snapshot is due if the files lack the present table, if the space
// is running out and a snapshot would free some, or if the files have grown to several times the table's size.
func (f *File) wantsSnapshot() bool {
	c, s, unit := &f.composer, &f.space, f.cfg.Unit
	if c.log == nil || c.rows != nil || f.written.endsSnapshot {
		return false
	}
	obsolete := s.used - s.table
	tight := f.writable()+s.Removed < f.forSnapshot() && obsolete >= max(s.table/8, margin*unit/2)
	due := !c.whole || tight || obsolete >= max(leastChanges*unit, changesPerTable*s.table)
	return due && f.snapshotFits()
}

// measure updates the sizes of the table and the volume. It returns errNoRoom if nothing more should be written.
func (f *File) measure(now time.Duration) error {
	s, table, unit := &f.space, f.composer.table, f.cfg.Unit
	locks, waiters, finished := 0, 0, 0
	count := func(shard *locktable.Shard) {
		locks += shard.Grants()
		waiters += shard.Waiting()
		finished += shard.Finished()
	}
	for i := range table.Shards() {
		table.With(i, count)
	}
	s.sinceMeasured, s.locks = 0, locks
	s.table = f.composer.sizes.bytesOf(locks+waiters, finished)
	if f.wal != nil {
		s.Log = f.wal.Size()
	}
	s.Free, s.Volume = f.cfg.Space()
	if !s.Reported() {
		s.Free = unlimited
	}
	s.Removed = s.removed.Measure(now, s.Log, s.Free)

	f.stateMu.Lock()
	needed := s.table*5/2 + leastCapacity*unit
	if f.state.Short {
		needed += needed / 16 // near the limit, the state would otherwise change with each lock
	}
	f.state.Short, f.measured = s.Capacity() < needed, s.measurement
	f.stateMu.Unlock()
	if f.isStuck() {
		return errNoRoom
	}
	return nil
}

// isStuck reports whether the files can only go on with a new snapshot, which doesn't fit. The writes then stop before
// the volume is full, so that a snapshot fits once the table has shrunk.
func (f *File) isStuck() bool {
	c := &f.composer
	if f.wal == nil || c.log == nil || c.rows != nil || f.written.endsSnapshot || f.space.Removed > 0 || f.snapshotFits() {
		return false
	}
	return !c.whole || f.writable() < 2*leftFree*f.cfg.Unit
}

// reserve adds a step of unused space to the last file, until the next snapshot fits there. No other program can take that space.
func (f *File) reserve() error {
	s, unit := &f.space, f.cfg.Unit
	step := min(margin*unit, s.Free-leftFree*unit)
	wanted := min(f.forSnapshot()+margin*unit, mostReserved*unit)
	if f.wal.Unused() >= wanted || step < 4*unit {
		return nil
	}
	s.Free -= step
	return f.wal.Reserve(step)
}

// Filler names what has taken most of the volume.
func (f *File) Filler() string {
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	return f.measured.Filler(ownContent)
}

func (m *measurement) problems(dir string, short bool) []string {
	sizes := fmt.Sprintf("the lock table in %s takes %d MiB, and %d MiB are left for it; %s fill the volume of %d MiB",
		dir, m.table>>20, m.Capacity()>>20, m.Filler(ownContent), m.Volume>>20)
	switch {
	case short:
		return []string{wal.TooFull("another node", sizes)}
	case m.table*7/2 > m.Capacity() || m.IsLow(m.Capacity()):
		return []string{wal.FillingUp(sizes)}
	}
	return nil
}
