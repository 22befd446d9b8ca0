package raftlog

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/stile-lock/stile/server/internal/system/disk"
)

// An operator may mount a volume at wal. An earlier release may have left the log in log, and no file
// can be renamed from there to another volume. So the segments are copied, in this order:
//
//  1. Each copy is written and synced as partialCopy, and only then gets the name of a segment.
//  2. When all copies are durable, the originals are removed.
//  3. When that is durable too, the log is written to again.
//
// After a crash, each segment is therefore whole in at least one place, and equal if it is in both.

// partialCopy is a file in wal that no release takes for a segment.
const partialCopy = "partial-copy"

// hasVolume reports whether the log of a state directory has a volume of its own.
func hasVolume(stateDir string) bool { return disk.IsMounted(filepath.Join(stateDir, newDir)) }

// checkVolume refuses a volume that the process can't use. A discard would overlook the files.
func checkVolume(stateDir string) error {
	if !hasVolume(stateDir) {
		return nil
	}
	dir := filepath.Join(stateDir, newDir)
	if isSameDir(dir, filepath.Join(stateDir, oldDir)) {
		// Each segment would pass for its own copy, and dropCopies would remove it.
		return fmt.Errorf("%s and %s in %s are the same directory: remove the link or the mount at %s", newDir, oldDir, stateDir, dir)
	}
	probe := filepath.Join(dir, partialCopy)
	_, err := disk.ReadDir(dir)
	if err == nil {
		err = disk.WriteFile(probe, nil)
	}
	if err == nil {
		err = disk.Remove(probe)
	}
	// A log on a full volume can still be opened.
	if err == nil || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return nil
	}
	return fmt.Errorf("the volume at %s can't be used for the log: %w; mount it for writing, and make the node's user its owner", dir, err)
}

func isSameDir(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// copyToVolume moves the segments to the volume.
func (f *files) copyToVolume() error {
	dir := filepath.Join(f.stateDir, newDir)
	originals := map[string]string{}
	for name, from := range f.paths {
		to := filepath.Join(dir, newName(name))
		if from == to {
			continue
		}
		err := copyFile(from, to)
		if err != nil {
			return fmt.Errorf("%s can't be copied to the volume at %s: %w", from, dir, err)
		}
		originals[name] = from
	}
	err := disk.SyncDir(dir)
	if err != nil {
		return err
	}
	f.dir, f.suffix = dir, newSuffix
	for name, original := range originals {
		f.paths[name] = filepath.Join(dir, newName(name))
		err = disk.Remove(original)
		if err != nil {
			return err
		}
	}
	return disk.SyncDir(filepath.Join(f.stateDir, oldDir))
}

func copyFile(from, to string) error {
	if exists(to) {
		return fmt.Errorf("%s belongs to another log, and each node needs a directory of its own", to)
	}
	partial := filepath.Join(filepath.Dir(to), partialCopy)
	file, err := disk.Create(partial, os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	err = errors.Join(readInto(file, from), file.Sync(), file.Close())
	if err != nil {
		return errors.Join(err, disk.Remove(partial))
	}
	return disk.Rename(partial, to)
}

// readInto needs little memory, however large the file is.
func readInto(w io.Writer, path string) error {
	file, err := disk.Open(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, file)
	return errors.Join(err, file.Close())
}

func haveSameContent(a, b string) (bool, error) {
	sumA, sumB := sha256.New(), sha256.New()
	err := errors.Join(readInto(sumA, a), readInto(sumB, b))
	return bytes.Equal(sumA.Sum(nil), sumB.Sum(nil)), err
}

// dropCopies leaves each segment in one place after an interrupted copyToVolume. It must have returned before the
// log is written to, because a segment that differs from its copy counts as a second log.
func (f *files) dropCopies() error {
	if !hasVolume(f.stateDir) {
		return nil
	}
	for _, path := range f.copies {
		err := disk.Remove(path)
		if err != nil {
			return err
		}
	}
	f.copies = nil
	// Also without copies: the process that removed the originals may have died before its sync.
	for _, name := range []string{newDir, oldDir} {
		err := disk.SyncDir(filepath.Join(f.stateDir, name))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
