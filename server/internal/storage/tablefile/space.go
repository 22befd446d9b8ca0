package tablefile

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// These sizes are multiples of Config.Unit, which is 1 KiB in a real node.
const (
	// A snapshot is due when the changes since the last one take both leastChanges and changesPerTable times the table's size.
	// For the part of the table that locks and waiters take, changesPerRow counts instead: the changes of a large table are
	// what makes a start slow. A few locks with many finished requests start fast, so their snapshots can be rarer.
	leastChanges    = 4096
	changesPerTable = 4
	changesPerRow   = 2

	// margin is added to each estimate of the space for a snapshot. It is also the step in which space is reserved.
	margin = 256
	// leastStep is the least by which a file grows or shrinks, unless a batch needs that.
	leastStep = 4
	// mostAhead bounds the space that the log's file keeps for the changes during a snapshot.
	mostAhead = 8192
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
	used int64 // the bytes written since the last complete snapshot began

	measurement
	sinceMeasured int64 // the bytes written since the measurement
	locks         int   // in the table at the measurement
	rowBytes      int64 // the part of the table's size that locks and waiters take
}

// measurement is the space of the files and their volume, beside the size of the table.
type measurement struct {
	wal.Space
	logFile, spareFile int64 // their sizes
	table              int64 // the estimated bytes of a snapshot
	isFull             bool  // the free space is too little to give both files their share
}

func (s *space) add(bytes int64) {
	s.used += bytes
	s.sinceMeasured += bytes
}

func (s *space) isOutdated(unit int64) bool { return s.sinceMeasured >= measureEvery*unit }

// outdate has the next Write measure the volume.
func (s *space) outdate() { s.sinceMeasured = 1 << 62 }

// reserved is the size to which each of the two files grows ahead of time, so that no other program can take that space. It is
// enough for a snapshot, for the changes during that snapshot, and for those during the next one.
func (f *File) reserved() int64 { return f.space.table*5/4 + 2*margin*f.cfg.Unit }

// share is the size that each of the two files must have, or be able to reach. It is more than reserved, so the node refuses
// new locks while its snapshots still fit.
func (f *File) share() int64 { return f.space.table*5/4 + (leastCapacity-leftFree)/2*f.cfg.Unit }

// available is the free space that the files may take.
func (f *File) available() int64 { return f.space.Free - leftFree*f.cfg.Unit }

func (f *File) logSize() int64 { return f.wal.Used() + f.wal.Unused() }

// availableToLog is the free space that the log's file may take. That file leaves the spare file what it needs, if that helps.
func (f *File) availableToLog() int64 {
	if !f.snapshotFits() {
		return f.available()
	}
	spare := f.wal.Spare().Size()
	besideShare := f.available() - max(0, f.share()-spare)
	besideReserve := f.available() - max(0, f.reserved()-spare)
	return max(0, besideShare, min(besideReserve, f.reserved()-f.logSize()))
}

// forSnapshot is the least space with which a snapshot begins.
func (f *File) forSnapshot() int64 { return f.space.table*9/8 + leftFree*f.cfg.Unit }

func (f *File) snapshotFits() bool {
	spare := f.wal.Spare()
	return spare != nil && spare.Size()+f.space.Free >= f.forSnapshot()
}

// spareNeedsUnusedOfLog reports whether a new spare file lacks space that the log's file can give. 63cbf742 reserves the space for
// its next snapshot in the log's file. Another program may take what is given back, so that is only risked for a spare file that has nothing.
func (f *File) spareNeedsUnusedOfLog() bool {
	spare := f.wal.Spare()
	isNew := spare != nil && spare.Size() == 0
	helps := f.space.Free+f.wal.Unused() >= f.forSnapshot()
	return isNew && helps && f.available() < f.share()
}

// wantsSnapshot reports whether a snapshot is due and fits. A snapshot is due if the files lack the present table, if the space
// is running out and a snapshot would free some, or if the files have grown to several times the table's size.
func (f *File) wantsSnapshot() bool {
	c, s, unit := &f.composer, &f.space, f.cfg.Unit
	if c.log == nil || c.rows != nil || c.whole && f.upkeep.postponed {
		return false
	}
	obsolete := s.used - s.table
	tight := obsolete >= max(s.table/8, margin*unit/2) && f.wal.Unused()+f.availableToLog() < s.table/2+margin*unit
	mostChanges := changesPerRow*s.rowBytes + changesPerTable*(s.table-s.rowBytes)
	due := !c.whole || tight || obsolete >= max(leastChanges*unit, mostChanges)
	return due && f.snapshotFits()
}

// measure updates the sizes of the table and the volume. It returns an error if the files can only go on with a snapshot, and none fits.
func (f *File) measure() error {
	c, s := &f.composer, &f.space
	locks, waiters, finished := 0, 0, 0
	count := func(shard *locktable.Shard) {
		locks += shard.Grants()
		waiters += shard.Waiting()
		finished += shard.Finished()
	}
	for i := range c.table.Shards() {
		c.table.With(i, count)
	}
	s.sinceMeasured, s.locks = 0, locks
	s.table, s.rowBytes = c.sizes.bytesOf(locks+waiters, finished), c.sizes.bytesOf(locks+waiters, 0)
	if f.wal != nil {
		s.logFile, s.spareFile = f.logSize(), f.wal.Spare().Size()
		s.Log = f.wal.Size() + s.spareFile
	}
	s.Free, s.Volume = f.cfg.Space()
	if !s.Reported() {
		s.Free = unlimited
	}

	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	share := f.share()
	if f.state.Short {
		share += share / 16 // near the limit, the state would otherwise change with each lock
	}
	s.isFull = max(0, share-s.logFile)+max(0, share-s.spareFile) > f.available()
	f.state.Short, f.measured = s.isFull || f.noSpare != nil, s.measurement
	needsSnapshot := f.wal != nil && c.log != nil && c.rows == nil && !c.whole
	if needsSnapshot && !f.snapshotFits() {
		return cmp.Or(f.noSpare, errNoRoom)
	}
	return nil
}

// growingFile is the log's file or the spare file.
type growingFile interface {
	Unused() int64
	Reserve(bytes int64) error
}

// grow adds unused space to a file. It is no error if another program has just taken that space.
func (f *File) grow(file growingFile, bytes int64) error {
	before := file.Unused()
	err := file.Reserve(bytes)
	f.space.Free -= bytes
	if file.Unused() == before {
		f.space.Free = 0
	}
	return err
}

// reserve adds a step of unused space to the log's file if that is due, and reports whether the file has the needed space then.
func (f *File) reserve(needed int64) (fits bool, err error) {
	if f.wal.Used() == 0 {
		return true, nil // an empty file grows only with its first batch
	}
	unit, unused := f.cfg.Unit, f.wal.Unused()
	ahead := min(f.space.table/8+margin*unit, mostAhead*unit)
	if unused >= max(needed, ahead) && f.logSize() >= f.reserved() {
		return true, nil
	}
	step := min(max(margin*unit, needed-unused), f.availableToLog())
	if step >= max(leastStep*unit, needed-unused) {
		err = f.grow(f.wal, step)
	}
	return f.wal.Unused() >= needed, err
}

// Filler names what has taken most of the volume.
func (f *File) Filler() string {
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	if f.noSpare != nil {
		return "other files"
	}
	return f.measured.Filler(ownContent)
}

func (m *measurement) problems(dir string) []string {
	sizes := fmt.Sprintf("the lock table in %s takes %d MiB, and %d MiB are left for it; %s fill the volume of %d MiB",
		dir, m.table>>20, m.Capacity()>>20, m.Filler(ownContent), m.Volume>>20)
	switch {
	case m.isFull:
		return []string{wal.TooFull("another node", sizes)}
	case m.table*7/2 > m.Capacity() || m.IsLow(m.Capacity()):
		return []string{wal.FillingUp(sizes)}
	}
	return nil
}
