package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/system/disk"
)

// locations are those of segments, the oldest first.
var locations = []struct{ dir, suffix string }{{oldDir, oldSuffix}, {oldDir, newSuffix}, {newDir, newSuffix}}

// files is the wal.FS of a state directory. It gives each segment the name that package wal
// expects, wherever the file is.
type files struct {
	wal.Dir
	stateDir string
	paths    map[string]string // of the segments, by their names
	copies   []string          // the paths of files on the log's volume that equal a segment in log
	// Where the next segment goes.
	dir, suffix string
}

// findFiles looks for the segments in a state directory. After an interrupted move they are in two locations.
func findFiles(stateDir string) (*files, error) {
	f := &files{stateDir: stateDir, paths: map[string]string{}, dir: home(stateDir), suffix: newSuffix}
	f.Path = f.path
	for _, at := range locations {
		err := f.addSegments(filepath.Join(stateDir, at.dir), at.suffix)
		if err != nil {
			return nil, err
		}
	}
	return f, nil
}

// addSegments adds those of one location. If it has any, the next segment goes there too.
func (f *files) addSegments(dir, suffix string) error {
	entries, err := disk.ReadDir(dir)
	absent := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
	if err != nil && !absent {
		return err
	}
	for _, e := range entries {
		number, hasSuffix := strings.CutSuffix(e.Name(), suffix)
		name := number + oldSuffix
		matches, _ := filepath.Match(wal.Pattern, name)
		if !hasSuffix || !matches || e.IsDir() {
			continue
		}
		path := filepath.Join(dir, e.Name())
		if other := f.paths[name]; other != "" {
			err = f.addCopy(other, path)
			if err != nil {
				return err
			}
			continue
		}
		f.paths[name] = path
		f.dir, f.suffix = dir, suffix
	}
	return nil
}

// addCopy takes a second file of a segment. Only an interrupted copyToVolume excuses that.
func (f *files) addCopy(original, path string) error {
	same, err := haveSameContent(original, path)
	if err != nil {
		return err
	}
	if !same || !hasVolume(f.stateDir) {
		return fmt.Errorf("there are two logs, as an older release has begun one of its own: %s and %s; "+
			"move the files of the one whose locks are outdated out of the state directory", original, path)
	}
	f.copies = append(f.copies, path)
	return nil
}

func (f *files) path(name string) string {
	if name == wal.MarkName {
		return filepath.Join(f.stateDir, name) // so it outlasts the log's directory
	}
	if path := f.paths[name]; path != "" {
		return path
	}
	return filepath.Join(f.dir, strings.TrimSuffix(name, oldSuffix)+f.suffix)
}

func (f *files) List() (names []string, err error) {
	for name := range f.paths {
		names = append(names, name)
	}
	slices.Sort(names)
	return names, nil
}

// Open also notes the new segment.
func (f *files) Open(name string, size int64) (wal.File, error) {
	f.paths[name] = f.path(name)
	return f.Dir.Open(name, size)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Remove succeeds if the file is gone already.
func (f *files) Remove(name string) error {
	err := f.Dir.Remove(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	delete(f.paths, name)
	return nil
}

func (f *files) Sync() error { return disk.SyncDir(f.dir) }

// preallocated returns how many bytes the segments take beyond their sizes.
func (f *files) preallocated() (bytes int64) {
	for _, path := range f.paths {
		info, err := os.Stat(path)
		if err == nil { // wal.Log.Check reports a lost file
			bytes += disk.Preallocated(info)
		}
	}
	return bytes
}
