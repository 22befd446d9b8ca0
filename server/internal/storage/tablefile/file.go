package tablefile

import (
	"cmp"
	"errors"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/storage/wal"
)

const (
	// flushWithin is how long changes for which nobody waits stay unflushed.
	flushWithin = 25 * time.Millisecond
	// mostUnflushed bounds the unflushed bytes of each file, because an answer may have to wait for their flush.
	mostUnflushed = 256 << 10

	never = time.Duration(math.MaxInt64)
)

// Config is what a [File] needs from outside.
type Config struct {
	FS     wal.RenamingFS
	Dir    string // of the files, for messages
	Logger *slog.Logger

	// Clock is monotonic. If Boot is not 0, it is the same for all processes of a boot, and Boot identifies that boot.
	Clock func() time.Duration
	Boot  uint64

	// Version returns the cluster version that the epoch file durably has. If it is nil, the files have the oldest format.
	Version func() int

	// Space returns the free bytes of the volume, and its size. The size is 0 if the volume doesn't tell.
	Space func() (free, size int64)
	// Unit scales the sizes of space.go, for tests. 0 means 1 KiB.
	Unit int64
}

// Table is the part of contract.Table from which snapshots are read.
type Table interface {
	Now() locktable.Time
	Shards() int
	With(shard int, f func(*locktable.Shard))
}

// File is the stored table of a node. Its owner calls Write and the other methods one at a time, with two exceptions.
// Any goroutine may call State, Problems, Filler and the methods of cluster.Disk. Flush.Wait may run beside all methods.
type File struct {
	inbox
	composer composer
	cfg      Config
	wal      *wal.Log // nil after a failure

	hasOlderFiles bool // a start has found files from before the last snapshot

	noteDue  bool          // the next batch has the note
	written  progress      // of the last batch
	flushAt  time.Duration // when the batches that nobody waits for are flushed
	flushNow bool          // the next BeginFlush doesn't wait for flushAt
	flushing bool          // between BeginFlush and EndFlush
	broken   error         // a failure during that time, which EndFlush handles

	markChanged atomic.Bool // a flush of changes has moved the mark since the Writer last synced the mark

	space  space
	upkeep upkeep

	stateMu   sync.Mutex // guards the rest
	state     cluster.DiskState
	busySince [2]time.Duration // of the write and of the flush under way; 0: there is none
	failure   error
	noSpare   error // why the log has no spare file
	measured  measurement
}

// progress says what the files contain, up to and including one batch.
type progress struct {
	position replication.Position
	serial   uint64 // of the last note
}

// ErrDamaged says that the files have lost data.
var ErrDamaged = errors.New("it has lost data")

var errCutShort = errors.New("it ends before its last write")

// Open reads the files, or creates them. The caller calls Attach, and reads the saved records, before the first Write.
func Open(cfg Config) (*File, *cluster.Saved, error) {
	cfg.Unit = cmp.Or(cfg.Unit, 1<<10)
	log, l, err := openWithoutAbandonedRows(&cfg)
	if err != nil {
		return nil, nil, err
	}
	f := &File{cfg: cfg, wal: log, noteDue: true, flushAt: never, inbox: inbox{wake: func() {}}}
	saved := l.saved(readerOf(cfg.FS), cfg.Boot, cfg.Clock())
	whole, table := l.table != nil, l.whole()
	f.composer = composer{whole: whole, hadTable: whole, position: saved.Position, clock: table.header.clock, note: saved.Note}
	f.composer.sizes = tableSize{last: table.rows, since: table.changes}
	f.note = saved.Note
	f.hasOlderFiles = l.tableIsInLast(log.BatchesOfLastFile())
	f.space.used = table.bytes
	f.written.position = saved.Position
	f.state.Written, f.state.Flushed = saved.Position, saved.Position
	return f, saved, nil
}

// openLog passes the batches to the loader. If the files have lost data, the error is ErrDamaged.
func openLog(fs wal.RenamingFS, l *loader) (*wal.Log, error) {
	log, err := wal.OpenWithSpare(fs, l.add, l.check)
	if err == nil && log.Lost() {
		err = errCutShort
		_ = log.Close() // nothing was written
	}
	return log, asDamage(err)
}

func asDamage(err error) error {
	isCorrupt := errors.As(err, new(*wal.CorruptError)) || errors.Is(err, wal.ErrEmpty)
	if isCorrupt || errors.Is(err, errCutShort) || errors.Is(err, errNoSnapshot) || errors.Is(err, errMalformed) {
		return damage{err}
	}
	return err
}

// damage is an ErrDamaged.
type damage struct{ cause error }

func (d damage) Error() string      { return ErrDamaged.Error() + ": " + d.cause.Error() }
func (d damage) Is(want error) bool { return want == ErrDamaged }

// Attach gives the File the table for its snapshots. wake is called when a method of cluster.Disk has made a Write due. It must not block.
func (f *File) Attach(table Table, wake func()) { f.composer.table, f.wake = table, wake }

// Write writes one batch with what is due, and reports whether more is due already. It must be called when the
// replication log has grown, after a call of wake, after each EndFlush, and at the time that Due returns.
func (f *File) Write() (more bool) {
	now := f.cfg.Clock()
	f.setBusy(0, now)
	// The request for a flush is read before the changes. The batch then has the change of whoever asked for the flush.
	f.flushNow = f.flush.Swap(false) || f.flushNow
	err := f.write(now)
	if err != nil {
		f.fail(err)
	}
	f.setBusy(0, 0)
	return f.isUsable() && (f.takesRows() || f.wantsSnapshot() || f.mayEndSnapshot() || f.choreDue() <= now)
}

func (f *File) isUsable() bool { return f.wal != nil && f.broken == nil }

func (f *File) write(now time.Duration) error {
	tick, err := f.keepUp(now)
	if err != nil {
		return err
	}
	c := &f.composer
	switches, note := f.take()
	if f.cfg.Version == nil || f.cfg.Version() < versions.GuardedTable {
		note.Identity = cluster.Identity{} // an older release may still take the directory
	}
	f.noteDue = f.noteDue || note != c.note
	// A note that was only restored causes no batch. The next start would take the time of that batch for the time at which
	// this node was last active (sync-mode.md 4).
	isNews := f.noteDue && (c.log != nil || note.Serial != 0)
	c.note = note
	beginsSnapshot := len(switches) == 0 && f.isUsable() && f.wantsSnapshot()
	if f.noteDue || beginsSnapshot {
		c.begin(f.cfg.Boot, &c.note)
	} else {
		c.begin(f.cfg.Boot, nil)
	}
	before := c.position
	for _, to := range switches {
		c.follow(to, now)
	}
	if !f.isUsable() {
		return nil
	}
	err = f.renameFiles()
	if err != nil {
		return err
	}
	if len(switches) > 0 && !c.whole {
		err = f.measure() // the table may have another size
		if err != nil {
			return err
		}
	}
	if c.rows == nil && f.wal.Spare() != nil {
		f.wal.Spare().Rewind()
	}
	if beginsSnapshot {
		c.beginSnapshot()
	}
	err = f.doChore(now)
	if err != nil {
		return err
	}
	f.fill()
	return f.put(isNews || c.whole && c.position != before, tick)
}

// fill adds the changes, and the next rows of a snapshot.
func (f *File) fill() {
	c := &f.composer
	c.addChanges(math.MaxUint64)
	if c.rows == nil {
		return
	}
	c.flags |= inSnapshot
	if f.takesRows() {
		c.hasAllRows = c.addRows()
	}
	// After a switch of the replication log, the table may have been replaced while its rows were read.
	if f.mayEndSnapshot() && !f.hasSwitches() {
		c.flags |= ends
	}
}

func (f *File) takesRows() bool {
	return f.composer.rows != nil && !f.composer.hasAllRows && !f.isSpareFlushDue()
}

// put writes the batch that the composer has. changed says that the batch has a new note or position. tick asks for a batch
// that only stores the time, which needs no flush.
func (f *File) put(changed, tick bool) error {
	c := &f.composer
	now, all := f.cfg.Clock(), c.flags
	data := c.logBatch()
	changed = changed || len(data) > c.sectionsAt
	if changed || tick {
		c.stamp(data, all&^ofSnapshot, now)
		err := f.putInLog(data, changed, now)
		if err != nil {
			return err
		}
	}
	isNews := changed || tick || len(c.buf) > c.sectionsAt || all&(begins|ends) != 0
	if all&inSnapshot == 0 || !isNews {
		return nil
	}
	// The file joins the log only with its whole snapshot, so a part of the snapshot alone is damage.
	c.stamp(c.buf, all&^continues|hadTable, now)
	return f.putInSpare(c.buf, all&ends != 0)
}

// putInLog appends a batch to the log's file. If that file is full and can't grow, the changes are stored with the next snapshot.
func (f *File) putInLog(data []byte, changed bool, now time.Duration) error {
	c := &f.composer
	fits, err := f.reserve(wal.SpaceFor(data))
	if err != nil {
		return err
	}
	if !fits {
		c.whole = false
		if c.rows == nil {
			c.loseTrack()
		}
		return f.measure()
	}
	err = f.wal.Write(data)
	if err != nil {
		return err
	}
	f.noteDue = false
	f.space.add(int64(len(data)))
	f.written.serial = c.note.Serial
	if c.flags&continues != 0 {
		f.written.position = c.position
	}
	if changed {
		f.flushAt = min(f.flushAt, now+flushWithin)
	}
	f.stateMu.Lock()
	f.state.Written = f.written.position
	f.stateMu.Unlock()
	return nil
}

// Due is when Write is to be called at the latest.
func (f *File) Due() time.Duration {
	if f.flushing || !f.isUsable() {
		return f.upkeep.at
	}
	return min(f.flushAt, f.upkeep.at, f.choreDue())
}

// Flush is a flush under way.
type Flush struct {
	wal.Sync
	progress
	hasChanges bool // the batches store more than the time
}

func (f *File) isFlushDue(now time.Duration) bool {
	if f.flushing || !f.isUsable() {
		return false
	}
	return f.flushNow || now >= f.flushAt || f.wal.Unsynced() >= mostUnflushed || f.isSpareFlushDue()
}

func (f *File) isSpareFlushDue() bool { return f.wal.Spare().Unsynced() >= mostUnflushed }

// BeginFlush follows a Write. If a flush is due, the caller calls its Wait, and then EndFlush.
func (f *File) BeginFlush() (flush Flush, due bool) {
	if f.flushing || !f.isUsable() {
		return Flush{}, false
	}
	if f.wal.Unsynced() == 0 {
		f.flushAt, f.flushNow = never, false
		f.noteFlushed(f.written)
	}
	if f.wal.Unsynced() == 0 && !f.isSpareFlushDue() {
		return Flush{}, false
	}
	now := f.cfg.Clock()
	if !f.isFlushDue(now) {
		return Flush{}, false
	}
	flush = Flush{f.wal.BeginSync(f.isSpareFlushDue()), f.written, f.flushAt != never}
	f.flushing, f.flushAt, f.flushNow = true, never, false
	f.upkeep.flushedAt = now
	f.setBusy(1, now)
	return flush, true
}

// EndFlush takes the result of Wait.
func (f *File) EndFlush(flush Flush, err error) {
	err = cmp.Or(f.broken, err)
	f.flushing, f.broken = false, nil
	if err == nil {
		err = f.wal.EndSync(flush.Sync)
	}
	if err == nil {
		f.noteFlushed(flush.progress)
		f.markChanged.CompareAndSwap(false, flush.hasChanges)
	}
	if err != nil {
		f.fail(err)
	}
	now := f.cfg.Clock()
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	f.state.Took = now - f.busySince[1]
	f.state.Flushes++
	f.busySince[1] = 0
}

func (f *File) noteFlushed(p progress) {
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	f.state.Flushed, f.state.Serial = p.position, p.serial
}

func (f *File) setBusy(which int, since time.Duration) {
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	f.busySince[which] = since
}

// State returns the argument for cluster.Member.Stored.
func (f *File) State(now time.Duration) cluster.DiskState {
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	state := f.state
	for _, since := range f.busySince {
		if since != 0 {
			state.BusyFor = max(state.BusyFor, now-since)
		}
	}
	return state
}

// Close writes and flushes what is left. No flush may be under way.
func (f *File) Close() error {
	f.noteDue = f.noteDue || f.composer.log != nil // so that a last batch stores the time of the stop
	f.Write()
	var err error
	if f.wal != nil { // otherwise the failure was logged
		err = errors.Join(f.wal.SyncNow(), f.wal.Close())
	}
	if !f.mayRollBack() {
		return err
	}
	// 63cbf742 neither uses nor removes the spare file, and needs that space for its own snapshots.
	return errors.Join(err, emptySpare(f.cfg.FS))
}

// emptySpare gives back the space of that file, and keeps its inode for the next start.
func emptySpare(files wal.FS) error {
	size, err := files.Size(wal.SpareName)
	if err != nil || size == 0 {
		return nil // no file takes space
	}
	file, err := files.Open(wal.SpareName, 0)
	if err != nil {
		return err
	}
	return file.Close()
}

// mayRollBack reports whether 63cbf742 may still take the directory.
func (f *File) mayRollBack() bool {
	return f.cfg.Version == nil || f.cfg.Version() < versions.GuardedTable
}
