package raftlog

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/stile-lock/stile/server/internal/disk"
	"github.com/stile-lock/stile/server/internal/versions"
)

// Release aa8c2a8 keeps the log in log/*.log, which clean-up jobs and people take for output that may go.
// From cluster version 2 on it is in wal/*.wal; or in log/*.wal, if log is on a disk of its own.
const (
	oldDir, oldSuffix = "log", ".log"
	newDir, newSuffix = "wal", ".wal"

	// signpost is a directory with the name of a segment. Release aa8c2a8 fails to read it, where it
	// would find no log and start without the locks.
	signpost     = "ffffffffffffffff" + oldSuffix
	signpostText = "The locks of this node are in the files *.wal. Keep this directory: it keeps older releases from starting without them.\n"

	// writeAhead is how much the log's last file grows at once. Only those writes wait for the file system's journal.
	writeAhead = 256 << 10
)

// migrate brings whole files to the form that the cluster version allows. No earlier: until the version has risen,
// the node may be started with an older release again.
func (w *Writer) migrate() error {
	version := w.version.Load()
	if version >= versions.Agreed && !w.files.moved() {
		err := w.wal.Reopen(w.files.move)
		if err != nil {
			return err
		}
		w.dir.Store(new(w.files.dir))
		w.logger.Info("moved the Raft log to its permanent location", slog.String("dir", w.files.dir))
	}
	if version >= versions.LogOnDisk && !w.wal.WritesAhead() {
		return w.wal.WriteAhead(writeAhead)
	}
	return nil
}

// moved reports whether all segments have their new names.
func (f *files) moved() bool {
	for _, path := range f.paths {
		if !strings.HasSuffix(path, newSuffix) {
			return false
		}
	}
	return f.suffix == newSuffix
}

// move gives the segments their new names. It can be interrupted at any point, and repeated.
func (f *files) move() error {
	old := filepath.Join(f.stateDir, oldDir)
	err := putUpSignpost(filepath.Join(old, signpost))
	if err != nil {
		return err
	}
	if hasVolume(f.stateDir) {
		return f.copyToVolume()
	}
	wanted := filepath.Join(f.stateDir, newDir)
	info, err := os.Stat(wanted)
	if err == nil && !info.IsDir() {
		return f.moveTo(old, old) // an operator's file has that name
	}
	err = f.moveTo(wanted, old)
	if err == nil {
		return nil
	}
	hasSegments := os.Remove(wanted) != nil
	if hasSegments {
		return err
	}
	return f.moveTo(old, old) // no file could be moved: the directory is on another disk
}

// newName returns the name of a segment's file after the move.
func newName(segment string) string { return strings.TrimSuffix(segment, oldSuffix) + newSuffix }

func putUpSignpost(dir string) error {
	return errors.Join(makeDir(dir), disk.WriteFile(filepath.Join(dir, "README"), []byte(signpostText)))
}

func (f *files) moveTo(dir, old string) error {
	f.dir, f.suffix = dir, newSuffix
	err := makeDir(f.dir)
	if err != nil {
		return err
	}
	for name, from := range f.paths {
		to := filepath.Join(f.dir, newName(name))
		err = os.Rename(from, to)
		if err != nil {
			return err
		}
		f.paths[name] = to
	}
	return errors.Join(f.Sync(), disk.SyncDir(old))
}
