package raftlog

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/system/disk"
)

// Discard moves the log of a stopped node into a new directory, and returns that directory.
func Discard(stateDir string) (kept string, err error) {
	err = checkVolume(stateDir)
	if err != nil {
		return "", err
	}
	for _, at := range locations {
		aside, err := setAside(filepath.Join(stateDir, at.dir), at.suffix)
		if err != nil {
			return "", err
		}
		if aside != "" {
			kept = aside
		}
	}
	err = disk.RemoveAll(filepath.Join(stateDir, oldDir, signpost))
	if err != nil {
		return "", err
	}
	for _, dir := range []string{oldDir, newDir} {
		err = markDiscarded(filepath.Join(stateDir, dir))
		if err != nil {
			return "", err
		}
	}
	// The mark goes last: until then no node starts with what is left.
	err = errors.Join(disk.RemoveAll(filepath.Join(stateDir, wal.MarkName)), disk.SyncDir(stateDir))
	if err == nil {
		// On a full disk, the discard has still succeeded.
		_ = expectNewLog(stateDir)
	}
	return kept, err
}

// setAside moves the segments with the suffix into a new directory below dir. It returns that directory, or ""
// if there are no such segments.
func setAside(dir, suffix string) (aside string, err error) {
	pattern := strings.TrimSuffix(wal.Pattern, oldSuffix) + suffix
	names, _ := fs.Glob(os.DirFS(dir), pattern) // only a malformed pattern is an error
	names = slices.DeleteFunc(names, func(name string) bool { return name == signpost })
	if len(names) == 0 {
		return "", nil
	}
	aside, err = wal.SetAside(dir, names)
	if err != nil {
		return "", err
	}
	return aside, disk.SyncDir(dir)
}

// markDiscarded keeps a directory of the log from being empty (see Existed). It syncs the directory,
// or a power cut could bring back the signpost.
func markDiscarded(dir string) error {
	entries, unreadable := disk.ReadDir(dir)
	if unreadable != nil {
		return nil // it is missing, or somebody else's
	}
	if len(entries) == 0 {
		_, err := wal.SetAside(dir, nil)
		if err != nil {
			return err
		}
	}
	return disk.SyncDir(dir)
}

// dropStaleMark removes the mark of a log that release aa8c2a8 has discarded since: it knows no marks.
func (f *files) dropStaleMark() error {
	mark, err := os.Stat(f.path(wal.MarkName))
	if err != nil || len(f.paths) > 0 && f.suffix != oldSuffix {
		return nil
	}
	entries, _ := disk.ReadDir(filepath.Join(f.stateDir, oldDir)) // an error says that there are none
	for _, e := range entries {
		info, err := e.Info()
		discardedSince := err == nil && strings.HasPrefix(e.Name(), wal.Discarded) && info.ModTime().After(mark.ModTime())
		if discardedSince {
			return disk.Remove(f.path(wal.MarkName))
		}
	}
	return nil
}
