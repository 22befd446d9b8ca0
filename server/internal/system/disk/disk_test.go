package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/fstest"
)

func TestLock(t *testing.T) {
	name := filepath.Join(t.TempDir(), "lock")
	if err := os.WriteFile(name, []byte("pid 1"), 0o600); err != nil {
		t.Fatal(err)
	}
	open := func() *os.File {
		f, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = f.Close() })
		return f
	}
	first, second := open(), open()
	if err := Lock(first); err != nil {
		t.Fatal(err)
	}
	if err := Lock(second); !errors.Is(err, ErrLocked) {
		t.Fatalf("the second lock: %v", err)
	}
	if text, err := os.ReadFile(name); string(text) != "pid 1" {
		t.Errorf("the locked file reads %q, %v", text, err)
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	if err := Lock(second); err != nil {
		t.Errorf("after Close: %v", err)
	}
}

func TestSyncDir(t *testing.T) {
	dir := t.TempDir()
	if err := SyncDir(dir); err != nil {
		t.Error(err)
	}
	if err := SyncDir(filepath.Join(dir, "missing")); !os.IsNotExist(err) {
		t.Errorf("a missing directory: %v", err)
	}
}

func TestPublic(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the mode does not tell who can read a file")
	}
	for _, tt := range []struct {
		name string
		mode fs.FileMode
		want bool
	}{
		{"/etc/stile/secret", 0o644, true},
		{"/etc/stile/secret", 0o640, false},
		{"/run/secrets/clients", 0o644, false},
		{"/run/secrets-old/clients", 0o644, true},
	} {
		info, err := fs.Stat(fstest.MapFS{"file": {Mode: tt.mode}}, "file")
		if err != nil {
			t.Fatal(err)
		}
		got := Public(tt.name, info)
		if got != tt.want {
			t.Errorf("%s with the mode %o: got %v, want %v", tt.name, tt.mode, got, tt.want)
		}
	}
}

func TestFileInAPrivateDirectoryIsNotPublic(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the mode does not tell who can read a file")
	}
	top, err := os.MkdirTemp("/tmp", "stile-") // t.TempDir is private
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(top) })
	t.Chdir(top)
	err = errors.Join(
		os.MkdirAll("private/open", 0o700), os.Chmod(".", 0o711), os.Chmod("private", 0o754), os.Chmod("private/open", 0o755),
		os.WriteFile("file", nil, 0o600), os.WriteFile("private/file", nil, 0o600), os.WriteFile("private/open/file", nil, 0o600),
		os.Symlink("private/file", "inward"), os.Symlink("../file", "private/outward"), os.Symlink("private/open", "dir"), os.Chmod("file", 0o644),
	)
	if err != nil {
		t.Fatal(err)
	}
	readable, err := os.Stat("file")
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{
		"file": true, top + "/file": true, "private/outward": true,
		"private/file": false, top + "/private/file": false, "private/open/file": false, "inward": false, "dir/../file": false,
	} {
		got := Public(name, readable)
		if got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
