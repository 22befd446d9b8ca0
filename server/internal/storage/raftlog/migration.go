package raftlog

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/system/disk"
)

// The log is in wal/*.wal; or in log/*.wal, if log is on a disk of its own. Earlier releases began each log in log/*.log,
// which clean-up jobs and people take for output that may go.
const (
	oldDir, oldSuffix = "log", ".log"
	newDir, newSuffix = "wal", ".wal"

	// signpost is a directory with the name of a segment, which earlier releases left behind when they moved the log.
	signpost = "ffffffffffffffff" + oldSuffix
)

// home returns the directory for the log's files.
func home(stateDir string) string {
	dir, old := filepath.Join(stateDir, newDir), filepath.Join(stateDir, oldDir)
	info, err := os.Stat(dir)
	nameIsTaken := err == nil && !info.IsDir() // by an operator's file
	if nameIsTaken || disk.IsMounted(old) && !hasVolume(stateDir) {
		return old
	}
	return dir
}

// migrate moves a log that an earlier release has left in log/*.log.
func (l *Log) migrate(logger *slog.Logger) error {
	if l.files.moved() {
		return nil
	}
	err := l.wal.Reopen(l.files.move)
	if err == nil {
		logger.Info("moved the Raft log to its permanent location", slog.String("dir", l.files.dir))
	}
	return err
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
	if hasVolume(f.stateDir) {
		return f.copyToVolume()
	}
	f.dir, f.suffix = home(f.stateDir), newSuffix
	err := wal.MakeDir(f.dir)
	if err != nil {
		return err
	}
	for name, from := range f.paths {
		to := filepath.Join(f.dir, newName(name))
		err = disk.Rename(from, to)
		if err != nil {
			return err
		}
		f.paths[name] = to
	}
	return errors.Join(f.Sync(), disk.SyncDir(filepath.Join(f.stateDir, oldDir)))
}

// newName returns the name of a segment's file after the move.
func newName(segment string) string { return strings.TrimSuffix(segment, oldSuffix) + newSuffix }
