package tablefile

import (
	"errors"
	"log/slog"
	"time"

	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// A snapshot is written to the spare file, while the log's file goes on taking the changes. When the snapshot is whole, the two
// files change places. So an interrupted snapshot leaves nothing behind, and no snapshot needs a new file or new space.

// choreEvery paces the shrinking of the spare file, because freeing many blocks at once delays the flushes.
const choreEvery = 5 * time.Millisecond

// chore is a step of the work on the spare file, apart from the batches of a snapshot.
type chore int

const (
	noChore chore = iota
	growSpare
	shrinkSpare
	wipeSpare
)

// openSpare gives the log a spare file if it has none, or a damaged one. If that fails, the changes are stored all the same.
func (f *File) openSpare() {
	spare := f.wal.Spare()
	if spare != nil && (f.flushing || spare.IsIntact()) {
		return
	}
	f.composer.dropSnapshot()
	f.wal.CloseSpare()
	err := f.wal.OpenSpare()
	f.stateMu.Lock()
	before := f.noSpare
	f.noSpare = err
	f.stateMu.Unlock()
	switch {
	case err != nil && before == nil:
		f.cfg.Logger.Error("no file can be created for a snapshot of the lock table: trying again every second", slog.Any("error", err))
	case err == nil && before != nil:
		f.cfg.Logger.Info("the lock table has a file for its snapshots again")
	}
}

// nextChore returns what the spare file needs, and for how many bytes.
func (f *File) nextChore() (chore, int64) {
	spare, unit := f.wal.Spare(), f.cfg.Unit
	if spare == nil || spare.Unsynced() >= mostUnflushed {
		return noChore, 0
	}
	step := margin * unit
	growth := min(step, f.available())
	excess := min(step, spare.Size()-f.share(), spare.Unused()-step)
	switch {
	case spare.Size() < f.reserved() && growth >= leastStep*unit:
		return growSpare, growth
	case excess >= leastStep*unit:
		return shrinkSpare, excess
	case !spare.IsWiped():
		return wipeSpare, step
	}
	return noChore, 0
}

// choreDue returns when the next chore is to be done.
func (f *File) choreDue() time.Duration {
	next, _ := f.nextChore()
	switch {
	case next == noChore:
		return never
	case next == growSpare || f.composer.hasAllRows:
		return 0 // another program may take the space, or the snapshot waits
	}
	return f.upkeep.choreAt
}

// doChore does one chore if that is due.
func (f *File) doChore(now time.Duration) error {
	if now < f.choreDue() {
		return nil
	}
	f.upkeep.choreAt = now + choreEvery
	spare := f.wal.Spare()
	switch next, bytes := f.nextChore(); next {
	case growSpare:
		return f.grow(spare, bytes)
	case shrinkSpare:
		f.space.outdate()
		return spare.Shrink(bytes)
	default:
		return spare.Wipe(bytes)
	}
}

// mayEndSnapshot is false during a flush, because the files change places at the end.
func (f *File) mayEndSnapshot() bool {
	return f.composer.hasAllRows && !f.flushing && f.wal.Spare().IsWiped()
}

// putInSpare writes a batch of the snapshot.
func (f *File) putInSpare(data []byte, isLast bool) error {
	spare := f.wal.Spare()
	missing := wal.SpaceFor(data) - spare.Unused()
	if missing > 0 && missing <= f.available() {
		err := f.grow(spare, missing)
		if err != nil {
			return err
		}
	}
	if spare.Unused() < wal.SpaceFor(data) {
		return f.postponeSnapshot(errNoRoom)
	}
	err := spare.Write(data)
	f.space.sinceMeasured += int64(len(data))
	if err != nil || !isLast {
		return err
	}
	return f.switchFiles()
}

// postponeSnapshot gives up a snapshot. It returns the reason if the table can't be stored without a snapshot, and the last one was given up too.
func (f *File) postponeSnapshot(reason error) error {
	f.composer.dropSnapshot()
	f.space.outdate()
	if f.upkeep.postponed && !f.composer.whole {
		return reason
	}
	f.upkeep.postponed = true
	f.cfg.Logger.Warn("a snapshot of the lock table was given up: trying again", slog.Any("error", reason))
	return nil
}

// switchFiles follows the last batch of a snapshot.
func (f *File) switchFiles() error {
	c := &f.composer
	err := f.wal.Switch()
	if errors.Is(err, wal.ErrRefused) {
		return f.postponeSnapshot(err)
	}
	if err != nil {
		return err
	}
	c.endSnapshot()
	f.noteDue, f.space.used = false, f.wal.Used()
	f.markChanged.Store(true)
	f.written = progress{position: c.position, serial: c.note.Serial}
	f.stateMu.Lock()
	f.state.Written = c.position
	f.noteRecovery()
	f.stateMu.Unlock()
	return f.retireOlderFiles()
}

func (f *File) retireOlderFiles() error {
	f.hasOlderFiles = false
	f.space.outdate()
	err := f.wal.RetireOlderFiles()
	if err == nil {
		f.openSpare()
	}
	return err
}
