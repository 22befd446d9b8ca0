//go:build unix

package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestOwnersOfTheFilesThatRootCreates(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files to another user")
	}
	const user, group = 54321, 54322
	dir, sticky := t.TempDir(), t.TempDir()
	err := errors.Join(os.Chown(dir, user, group), os.Chown(sticky, user, group), os.Chmod(sticky, 0o777|fs.ModeSticky),
		Replace(filepath.Join(dir, "replaced"), nil), MakeSubdir(filepath.Join(dir, "a", "b")),
		WriteFile(filepath.Join(sticky, "shared"), nil))
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]uint32{
		filepath.Join(dir, "replaced"): user, filepath.Join(dir, "a"): user, filepath.Join(dir, "a", "b"): user,
		filepath.Join(sticky, "shared"): 0,
	} {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		got := info.Sys().(*syscall.Stat_t)
		if got.Uid != want || want == user && got.Gid != group {
			t.Errorf("%s belongs to %d:%d, want the user %d", path, got.Uid, got.Gid, want)
		}
	}
}
