package cli

import (
	"errors"
	"os"
	"runtime"
	"testing"
)

func TestIsPublic(t *testing.T) {
	for _, c := range []struct {
		name string
		mode os.FileMode
		want bool
	}{
		{"/etc/stile/secret", 0o644, true},
		{"/etc/stile/secret", 0o640, false},
		{"/run/secrets/admin", 0o644, false},
		{"/run/secrets-old/admin", 0o644, true},
	} {
		got := isPublic(c.name, c.mode)
		if got != c.want {
			t.Errorf("%s with the mode %o: got %v, want %v", c.name, c.mode, got, c.want)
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
		got := isPublic(name, readable.Mode())
		if got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
