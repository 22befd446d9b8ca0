package tablefile

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/system/access"
	"github.com/stile-lock/stile/server/internal/system/disk"
)

// Home is the place of the stored table in a state directory that the node has opened.
type Home struct {
	StateDir string
	Store    *fencing.Store
	Logger   *slog.Logger
}

// ownFiles returns the names of the segments, and after them that of the mark.
func ownFiles(fs wal.FS) ([]string, error) {
	names, err := fs.List()
	names = slices.DeleteFunc(names, func(name string) bool {
		return !wal.IsSegment(name) && name != wal.MarkName
	})
	slices.Sort(names)
	return names, err
}

// Exists reports whether a state directory has files of a table.
func Exists(stateDir string) bool {
	names, _ := ownFiles(dirIn(stateDir)) // Open reports the error
	return len(names) > 0
}

// Open opens the table for a node in sync mode. clock is the boot clock.
func (h Home) Open(clock func() time.Duration) (*Writer, *cluster.Saved, error) {
	files := dirIn(h.StateDir)
	cfg := Config{FS: files, Dir: files.path, Logger: h.Logger, Clock: clock, Boot: bootID(), Space: files.space, Version: h.Store.StoredVersion}
	if fencing.HasEpoch(h.StateDir) && !Exists(h.StateDir) {
		h.Logger.Warn("found no stored lock table, although a node has used this state directory: this node begins without locks", slog.String("dir", files.path),
			slog.String("hint", "expected after a change of the mode or after --discard-log; otherwise keep clean-up jobs away from the state directory"))
	}
	err := h.Store.MarkTable()
	if err != nil {
		return nil, nil, h.explain(err)
	}
	file, saved, err := Open(cfg)
	if err != nil {
		return nil, nil, h.explain(err)
	}
	return newWriter(file, files), h.withExplanations(saved), nil
}

// withExplanations adds advice for the operator to the errors of saved.Records.
func (h Home) withExplanations(saved *cluster.Saved) *cluster.Saved {
	read := saved.Records
	saved.Records = func(each func(*replication.Record)) error { return h.explain(asDamage(read(each))) }
	return saved
}

// Read returns the table for a node in another mode, or nil if there is none. That node doesn't update the files, so it
// calls Remove when it has read the records.
func (h Home) Read() (*cluster.Saved, error) {
	if !Exists(h.StateDir) {
		return nil, nil
	}
	files, l := dirIn(h.StateDir), new(loader)
	defer files.closeDirectory()
	log, err := openLog(files, l)
	if err != nil {
		return nil, h.explain(err)
	}
	return h.withExplanations(l.saved(readerOf(files), 0, 0)), h.explain(log.Close())
}

// Remove removes the files.
func (h Home) Remove() error {
	files := dirIn(h.StateDir)
	err := removeSpare(files)
	if err != nil {
		return h.explain(err)
	}
	return h.explain(removeAll(files))
}

// removeSpare gives back the space of that file, which is no part of the table.
func removeSpare(files wal.FS) error {
	err := files.Remove(wal.SpareName)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (h Home) explain(err error) error {
	where := filepath.Join(h.StateDir, DirName)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrDamaged):
		return fmt.Errorf("the lock table in %s can't be used, because %w; check the disk, run stiled --discard-log and start the node again "+
			"while its peers run: that frees the locks which no other node has", where, err)
	}
	return access.InStateDir(fmt.Errorf("the lock table in %s can't be opened: %w", where, err), h.StateDir)
}

// Load returns a saved table in one shard, with its times as of the time 0.
func Load(saved *cluster.Saved) (*locktable.Shard, error) {
	// Whoever gets the table applies the real limits. Nobody waits for a key here.
	table := locktable.New(locktable.Config{RememberFinished: time.Hour, MaxFinished: 1 << 24, MaxWaitersPerKey: 1})
	table.Follow(0)
	err := saved.Records(func(rec *replication.Record) {
		if rec.Kind == replication.TableChange {
			table.Apply(0, &rec.Change)
		}
	})
	return table, err
}

// Discard moves the table of a stopped node into a new directory, and returns that directory.
func Discard(stateDir string) (kept string, err error) {
	files := dirIn(stateDir)
	names, err := ownFiles(files)
	if err != nil {
		return "", err
	}
	l := new(loader)
	_ = wal.ReadWithSpare(files, l.add) // damage is a reason to discard the files
	if errors.Is(l.check(), ErrLater) {
		return "", fmt.Errorf("the lock table in %s can't be discarded: %w", files.path, ErrLater)
	}
	err = removeSpare(files)
	if err != nil {
		return "", err
	}
	kept, err = wal.SetAside(files.path, names)
	if err != nil {
		return "", err
	}
	return kept, errors.Join(disk.SyncDir(kept), files.Sync())
}
