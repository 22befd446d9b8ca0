package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/stile-lock/stile/server/internal/disk"
	"github.com/stile-lock/stile/server/quorum/wal"
)

// Release aa8c2a8 keeps the log in log/*.log, which clean-up jobs and people take for output that may go.
// From cluster version 2 on it is in wal/*.wal; or in log/*.wal, if log is on a disk of its own.
const (
	oldDir, oldSuffix = "log", ".log"
	newDir, newSuffix = "wal", ".wal"

	// discarded begins the names of the directories that --discard-log moves a log to.
	discarded = "discarded-"

	// signpost is a directory with the name of a segment. Release aa8c2a8 fails to read it, where it
	// would find no log and start without the locks.
	signpost     = "ffffffffffffffff" + oldSuffix
	signpostText = "The locks of this node are in the files *.wal. Keep this directory: it keeps older releases from starting without them.\n"
)

// places are those of segments, the oldest first.
var places = []struct{ dir, suffix string }{{oldDir, oldSuffix}, {oldDir, newSuffix}, {newDir, newSuffix}}

// logFiles is the wal.RandomFS of a state directory. It gives each segment the name that package wal
// expects, wherever the file is.
type logFiles struct {
	state string
	paths map[string]string // of the segments, by their names
	// Where the next segment goes.
	dir, suffix string

	mark *os.File // open for writing, or nil
}

// findLog looks for the segments in a state directory. After an interrupted move they are in two places.
func findLog(state string) (*logFiles, error) {
	f := &logFiles{state: state, paths: map[string]string{}, dir: filepath.Join(state, oldDir), suffix: oldSuffix}
	for _, place := range places {
		dir, suffix := filepath.Join(state, place.dir), place.suffix
		entries, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
			return nil, err
		}
		for _, e := range entries {
			number, ok := strings.CutSuffix(e.Name(), suffix)
			name := number + oldSuffix
			if matches, _ := filepath.Match(wal.Pattern, name); !ok || !matches || e.IsDir() {
				continue
			}
			if other := f.paths[name]; other != "" {
				return nil, fmt.Errorf("there are two logs, as an older release has begun one of its own: %s and %s; "+
					"move the files of the one whose locks are outdated out of the state directory", other, filepath.Join(dir, e.Name()))
			}
			f.paths[name], f.dir, f.suffix = filepath.Join(dir, e.Name()), dir, suffix
		}
	}
	return f, nil
}

func (f *logFiles) path(name string) string {
	if name == wal.MarkName {
		return filepath.Join(f.state, name) // so it outlasts the log's directory
	}
	if path := f.paths[name]; path != "" {
		return path
	}
	return filepath.Join(f.dir, strings.TrimSuffix(name, oldSuffix)+f.suffix)
}

func (f *logFiles) List() (names []string, err error) {
	for name := range f.paths {
		names = append(names, name)
	}
	slices.Sort(names)
	return names, nil
}

func (f *logFiles) Read(name string) ([]byte, error) { return os.ReadFile(f.path(name)) }

func (f *logFiles) ReadAt(name string, b []byte, offset int64) (int, error) {
	path := f.path(name)
	return wal.Dir(filepath.Dir(path)).ReadAt(filepath.Base(path), b, offset)
}

func (f *logFiles) Open(name string, size int64) (wal.File, error) {
	dir, file, err := f.place(name)
	if err != nil {
		return nil, err
	}
	return dir.Open(file, size)
}

func (f *logFiles) OpenRandom(name string, size int64) (wal.RandomFile, error) {
	dir, file, err := f.place(name)
	if err != nil {
		return nil, err
	}
	return dir.OpenRandom(file, size)
}

// place returns where a segment is, or is about to be.
func (f *logFiles) place(name string) (dir wal.Dir, file string, err error) {
	path := f.path(name)
	if err := makeDir(filepath.Dir(path)); err != nil {
		return "", "", err
	}
	f.paths[name] = path
	return wal.Dir(filepath.Dir(path)), filepath.Base(path), nil
}

// makeDir creates a directory durably, unless it exists.
func makeDir(dir string) error {
	if exists(dir) {
		return nil
	}
	return errors.Join(os.MkdirAll(dir, 0o700), disk.SyncDir(filepath.Dir(dir)))
}

// Remove succeeds if the file is gone already.
func (f *logFiles) Remove(name string) error {
	path := f.path(name)
	delete(f.paths, name)
	if err := wal.Dir(filepath.Dir(path)).Remove(filepath.Base(path)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (f *logFiles) Sync() error { return disk.SyncDir(f.dir) }

// WriteAt leaves the mark open, as each commit writes it.
func (f *logFiles) WriteAt(name string, data []byte, offset int64) (err error) {
	file := f.mark
	if name != wal.MarkName || file == nil {
		if file, err = os.OpenFile(f.path(name), os.O_WRONLY|os.O_CREATE, 0o600); err != nil {
			return err
		}
	}
	_, err = file.WriteAt(data, offset)
	if name == wal.MarkName {
		f.mark = file
		return err
	}
	return errors.Join(err, file.Close())
}

// closeMark has the next write open the mark by its name, which creates it again if it was removed.
func (f *logFiles) closeMark() error {
	mark := f.mark
	if mark == nil {
		return nil
	}
	f.mark = nil
	return mark.Close()
}

func (f *logFiles) SyncFile(name string) error {
	return errors.Join(f.closeMark(), syncFile(f.path(name)), disk.SyncDir(filepath.Dir(f.path(name))))
}

func syncFile(path string) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(disk.SyncData(file), file.Close())
}

func (f *logFiles) Size(name string) (int64, error) {
	info, err := os.Stat(f.path(name))
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// dropStaleMark removes the mark of a log that release aa8c2a8 has discarded since: it knows no marks.
func (f *logFiles) dropStaleMark() error {
	mark, err := os.Stat(f.path(wal.MarkName))
	if err != nil || f.suffix != oldSuffix {
		return nil
	}
	entries, _ := os.ReadDir(f.dir) // an error says that there are none
	for _, e := range entries {
		if info, err := e.Info(); err == nil && strings.HasPrefix(e.Name(), discarded) && info.ModTime().After(mark.ModTime()) {
			return os.Remove(f.path(wal.MarkName))
		}
	}
	return nil
}

// moved reports whether all segments have their new names.
func (f *logFiles) moved() bool {
	for _, path := range f.paths {
		if !strings.HasSuffix(path, newSuffix) {
			return false
		}
	}
	return f.suffix == newSuffix
}

// move gives the segments their new names. It can be interrupted at any point, and repeated.
func (f *logFiles) move() error {
	old := filepath.Join(f.state, oldDir)
	if err := errors.Join(makeDir(filepath.Join(old, signpost)), os.WriteFile(filepath.Join(old, signpost, "README"), []byte(signpostText), 0o600)); err != nil {
		return err
	}
	inner := filepath.Join(f.state, newDir)
	if info, err := os.Stat(inner); err == nil && !info.IsDir() {
		return f.moveTo(old, old) // an operator's file has that name
	}
	if err := f.moveTo(inner, old); err == nil || os.Remove(inner) != nil {
		return err
	}
	return f.moveTo(old, old) // no file could be moved: the directory is on another disk
}

func (f *logFiles) moveTo(dir, old string) error {
	f.dir, f.suffix = dir, newSuffix
	if err := makeDir(f.dir); err != nil {
		return err
	}
	for name, from := range f.paths {
		to := filepath.Join(f.dir, strings.TrimSuffix(name, oldSuffix)+newSuffix)
		if err := os.Rename(from, to); err != nil {
			return err
		}
		f.paths[name] = to
	}
	return errors.Join(f.Sync(), disk.SyncDir(old))
}
