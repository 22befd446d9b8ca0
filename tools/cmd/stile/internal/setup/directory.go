package setup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/gofrs/flock"
)

// These files let a command change the directory alone and as a whole.
const (
	lockFile = ".lock"
	undoFile = ".undo" // the former content of the files that are being changed
	tempFile = ".temp"
)

// maxFile is the limit of a node's files, too.
const maxFile = 4 << 20

// files has the content of files by their paths in the directory, with slashes. Nil stands for no file.
type files map[string][]byte

// A directory is locked, and collects changes until commit.
type directory struct {
	name    string // as the user gave it
	abs     string
	lock    *flock.Flock
	changes files
	undone  string // what to tell the user about an unfinished change, or ""
}

// openDirectory undoes the changes of a command that was killed.
func openDirectory(name string) (*directory, error) {
	abs, err := filepath.Abs(name)
	if err != nil {
		return nil, err
	}
	d := &directory{name: name, abs: abs, changes: files{}}
	d.lock = flock.New(d.path(lockFile))
	locked, err := d.lock.TryLock()
	if err != nil {
		return nil, err
	}
	if !locked {
		return nil, fmt.Errorf("another stile setup is changing %s: wait until it has ended", name)
	}
	err = d.undo()
	if err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

func (d *directory) close() {
	_ = d.lock.Unlock() // the end of the process unlocks too
}

// path returns the name by which the user knows a file.
func (d *directory) path(file string) string {
	return filepath.Join(d.name, filepath.FromSlash(file))
}

// absolute returns a file's name for a program with another working directory.
func (d *directory) absolute(file string) string {
	return filepath.Join(d.abs, filepath.FromSlash(file))
}

// read returns a file's content, with the changes so far.
func (d *directory) read(file string) ([]byte, error) {
	content, err := d.readIfThere(file)
	if err == nil && content == nil {
		return nil, fmt.Errorf("%s is missing: put it back, for example from a backup", d.path(file))
	}
	return content, err
}

// readIfThere returns nil for a missing file.
func (d *directory) readIfThere(file string) ([]byte, error) {
	content, isChanged := d.changes[file]
	if isChanged {
		return content, nil
	}
	return d.readStored(file)
}

func (d *directory) readStored(file string) ([]byte, error) {
	f, err := os.Open(d.path(file))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if len(content) > maxFile {
		err = fmt.Errorf("%s has more than %d MiB: put the right file there", d.path(file), maxFile>>20)
	}
	return content, errors.Join(err, f.Close())
}

// list returns the paths of the stored files below a folder, relative to that folder.
func (d *directory) list(folder string) (paths []string, err error) {
	err = fs.WalkDir(os.DirFS(d.path(folder)), ".", func(file string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			paths = append(paths, file)
		}
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return paths, err
}

func (d *directory) write(file string, content []byte) { d.changes[file] = content }

func (d *directory) remove(file string) { d.changes[file] = nil }

// A revision is an entry of undoFile.
type revision struct {
	Former []byte // the content
	Next   []byte // the digest of the new content
}

// commit stores all changes, or none if it fails or ctx ends.
func (d *directory) commit(ctx context.Context) error {
	revisions := map[string]revision{}
	for file, next := range d.changes {
		former, err := d.readStored(file)
		if err != nil {
			return err
		}
		revisions[file] = revision{former, digestOf(next)}
	}
	record, err := json.Marshal(revisions)
	if err != nil {
		return err
	}
	err = d.store(undoFile, record)
	for _, file := range slices.Sorted(maps.Keys(d.changes)) {
		if err == nil {
			err = errors.Join(d.store(file, d.changes[file]), context.Cause(ctx))
		}
	}
	if err == nil {
		err = d.store(undoFile, nil)
	}
	if err == nil {
		return nil
	}
	undoErr := d.undo()
	if undoErr != nil {
		return errors.Join(err, undoErr)
	}
	return fmt.Errorf("%w; %s is as it was", err, d.name)
}

// digestOf is nil for no file.
func digestOf(content []byte) []byte {
	if content == nil {
		return nil
	}
	digest := sha256.Sum256(content)
	return digest[:]
}

// undo restores the files that undoFile has, if it exists.
func (d *directory) undo() error {
	err := d.store(tempFile, nil)
	if err != nil {
		return err
	}
	record, err := os.ReadFile(d.path(undoFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var revisions map[string]revision
	if err == nil {
		err = json.Unmarshal(record, &revisions)
	}
	d.undone = "The unfinished change of an earlier command was undone."
	// The disk may be full, so the new files go first.
	bySize := func(a, b string) int { return len(revisions[a].Former) - len(revisions[b].Former) }
	for _, file := range slices.SortedFunc(maps.Keys(revisions), bySize) {
		if err == nil {
			err = d.restore(file, revisions[file])
		}
	}
	if err != nil {
		return fmt.Errorf("can't undo the unfinished change in %s: %w; mend that, and run the command again", d.path(undoFile), err)
	}
	return d.store(undoFile, nil)
}

// restore leaves a file alone if the change has not reached it, or if somebody has edited it since.
func (d *directory) restore(file string, r revision) error {
	if !filepath.IsLocal(file) {
		return fmt.Errorf("%q is no file of the directory", file)
	}
	stored, err := d.readStored(file)
	digest := digestOf(stored)
	switch {
	case err != nil || stored != nil && bytes.Equal(digest, digestOf(r.Former)):
		return err
	case stored == nil || bytes.Equal(digest, r.Next):
		return d.store(file, r.Former)
	}
	d.undone += " " + d.path(file) + " has been edited since, and may still have that change."
	return nil
}

// store replaces or removes one file, in a way that survives a power cut.
func (d *directory) store(file string, content []byte) error {
	err := d.replace(file, content)
	for folder := path.Dir(file); err == nil; folder = path.Dir(folder) {
		if content == nil && folder != "." {
			_ = os.Remove(d.path(folder)) // fails unless the folder is empty
		}
		err = syncFolder(d.path(folder))
		if folder == "." {
			break
		}
	}
	return err
}

func (d *directory) replace(file string, content []byte) error {
	if content == nil {
		return unlessMissing(os.Remove(d.path(file)))
	}
	err := os.MkdirAll(d.path(path.Dir(file)), 0o700)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(d.path(tempFile), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	err = errors.Join(err, f.Sync(), f.Close())
	if err != nil {
		return err
	}
	return os.Rename(d.path(tempFile), d.path(file))
}

func syncFolder(name string) error {
	if runtime.GOOS == "windows" { // it can't
		return nil
	}
	f, err := os.Open(name)
	if err != nil {
		return unlessMissing(err)
	}
	return errors.Join(f.Sync(), f.Close())
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
