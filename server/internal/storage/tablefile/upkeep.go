package tablefile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"time"

	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/system/access"
)

const (
	upkeepEvery = time.Second
	// flushClockEvery is how often the table's clock is flushed while locks are held and nothing changes.
	flushClockEvery = 30 * time.Second
)

// upkeep is the state of what a File does every second.
type upkeep struct {
	at        time.Duration // when it is due
	flushedAt time.Duration // when the last flush began
	choreAt   time.Duration // when the next chore of the spare file may be done
	refusal   wal.RefusalWarning

	// These attempts have failed since the last upkeep.
	postponed, renamingRefused bool
}

// keepUp does the work of each second if that is due. tick asks for a batch even without changes, to store the time.
func (f *File) keepUp(now time.Duration) (tick bool, err error) {
	u := &f.upkeep
	if now < u.at {
		if f.isUsable() && f.space.isOutdated(f.cfg.Unit) {
			return false, f.measure()
		}
		return false, nil
	}
	u.at, u.postponed, u.renamingRefused = now+upkeepEvery, false, false
	if f.wal == nil {
		return false, f.reopen()
	}
	if f.broken != nil {
		return false, nil
	}
	err = errors.Join(f.wal.Check(), f.wal.RemoveObsolete())
	if err == nil {
		err = f.prepareFiles()
	}
	if err != nil {
		return false, err
	}
	u.refusal.Update(f.wal, f.cfg.Logger, "an old file of the lock table can't be removed")
	c := &f.composer
	running := c.log != nil && c.whole
	if running && f.space.locks > 0 && now-u.flushedAt >= flushClockEvery {
		f.flushNow = true
	}
	return running && (f.space.locks > 0 || c.note.Timed), nil
}

// prepareFiles sees to it that the log has a spare file, and measures the volume.
func (f *File) prepareFiles() error {
	if f.hasOlderFiles {
		err := f.retireOlderFiles()
		if err != nil {
			return err
		}
	}
	f.openSpare()
	err := f.measure()
	if !f.spareNeedsUnusedOfLog() {
		return err
	}
	err = f.wal.CutUnused()
	if err != nil {
		return err
	}
	return f.measure()
}

// renameFiles gives the files their new names as soon as no release that looks for the old ones can use the directory.
func (f *File) renameFiles() error {
	if f.upkeep.renamingRefused || f.mayRollBack() {
		return nil
	}
	err := f.wal.UseNewNames()
	if errors.Is(err, wal.ErrRefused) {
		f.upkeep.renamingRefused = true
		f.cfg.Logger.Warn("a file of the lock table can't be renamed: trying again", slog.Any("error", err))
		return nil
	}
	return err
}

// fail closes the files until reopen. Their content is unknown after an error, and a second flush may succeed without having
// written anything.
func (f *File) fail(err error) {
	var ofOpenFile *fs.PathError
	if errors.As(err, &ofOpenFile) && slices.Contains([]string{"write", "sync", "truncate"}, ofOpenFile.Op) {
		// The error has the name under which the file was opened, and the file has been renamed since.
		err = &fs.PathError{Op: ofOpenFile.Op, Path: f.cfg.Dir, Err: ofOpenFile.Err}
	}
	f.composer.loseTrack()
	f.noteDue, f.flushAt = true, never
	f.stateMu.Lock()
	f.written = progress{position: f.state.Flushed, serial: f.state.Serial}
	f.state.Written = f.state.Flushed
	first := f.failure == nil
	f.failure, f.state.Failed = err, true
	f.stateMu.Unlock()
	if first {
		f.cfg.Logger.Error("the lock table can't be stored: trying again every second", slog.Any("error", err))
	}
	switch {
	case f.flushing:
		f.broken = err // EndFlush closes the file
	case f.wal != nil:
		f.wal.Abandon()
		f.wal = nil
	}
}

// noteRecovery ends a failure. It is called with stateMu held, when the files lack nothing that the node could store.
func (f *File) noteRecovery() {
	if f.failure != nil {
		f.failure, f.state.Failed = nil, false
		f.cfg.Logger.Info("the lock table is stored again")
	}
}

// reopen opens the files again after a failure. It removes damaged files, because the table is still in memory.
func (f *File) reopen() error {
	err := f.measure()
	if err != nil {
		return err
	}
	l := new(loader)
	log, err := openLog(f.cfg.FS, l)
	if errors.Is(err, ErrDamaged) {
		l = new(loader)
		err = removeAll(f.cfg.FS)
		if err == nil {
			log, err = openLog(f.cfg.FS, l)
		}
	}
	if err != nil {
		return err
	}
	f.wal, f.composer.hadTable = log, l.table != nil
	f.hasOlderFiles = l.tableIsInLast(log.BatchesOfLastFile())
	if f.composer.log == nil { // the snapshot follows when the node has a current table
		f.stateMu.Lock()
		f.noteRecovery()
		f.stateMu.Unlock()
	}
	return f.prepareFiles()
}

// removeAll removes the oldest file first, and the mark last. After a crash in between, the remaining files either still
// have the whole table, or count as damaged.
func removeAll(files wal.FS) error {
	names, err := ownFiles(files)
	if err != nil || len(names) == 0 {
		return err
	}
	for _, name := range names {
		err = files.Remove(name)
		if err != nil {
			return err
		}
	}
	return files.Sync()
}

// Problems returns what operators should know of the disk.
func (f *File) Problems() []string {
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	all := f.measured.problems(f.cfg.Dir)
	if f.noSpare != nil {
		remedy := cmp.Or(access.StateDirAdvice(f.noSpare, f.cfg.Dir), "check the free inodes of its volume, and the limits on open files")
		all = append(all, fmt.Sprintf("no file can be created for a snapshot of the lock table, so new locks are refused unless another node has space: %v; %s",
			f.noSpare, remedy))
	}
	if f.failure != nil {
		remedy := cmp.Or(access.StateDirAdvice(f.failure, f.cfg.Dir), "check the disk of "+f.cfg.Dir+", and its free space")
		all = append(all, fmt.Sprintf("the lock table can't be stored: %v; %s", f.failure, remedy))
	}
	return all
}
