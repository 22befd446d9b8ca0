//go:build unix

package fencing

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/system/disk"
)

func wantInUse(t *testing.T, when, dir string) {
	t.Helper()
	_, err := OpenStore(dir)
	if err == nil || !strings.Contains(err.Error(), "in use by another process") {
		t.Errorf("%s: got %v, want the directory to be in use", when, err)
	}
}

func TestTheDirectoryStaysLockedWithoutItsLockFile(t *testing.T) {
	dir := t.TempDir()
	s, err := OpenStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close() }()
	path := filepath.Join(dir, lockFile)
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	wantInUse(t, "the file is removed", dir)
	writeFile(t, path, "")
	wantInUse(t, "the file is replaced", dir)
}

// Release 63cbf742 locks only the file.
func TestTheLockFileAloneKeepsEitherReleaseOut(t *testing.T) {
	dir := t.TempDir()
	s, err := OpenStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	file, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	if err := disk.Lock(file); !errors.Is(err, disk.ErrLocked) {
		t.Errorf("got %v, want the file to be locked", err)
	}
	if err := errors.Join(s.Close(), disk.Lock(file)); err != nil {
		t.Fatal(err)
	}
	wantInUse(t, "only the file is locked", dir)
}
