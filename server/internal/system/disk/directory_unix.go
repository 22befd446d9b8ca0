//go:build unix

package disk

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// Directory is a directory that stays open, so that its methods also work when the process has no file descriptor left.
type Directory struct{ file *os.File }

// OpenDirectory opens a directory.
func OpenDirectory(path string) (*Directory, error) {
	file, err := openDir(path)
	if err != nil {
		return nil, err
	}
	return &Directory{file}, nil
}

// Rename renames a file within the directory. The file may be open if CreateRenamable has opened it.
func (d *Directory) Rename(from, to string) error {
	fd := int(d.file.Fd())
	err := uninterrupted(func() error { return unix.Renameat(fd, from, fd, to) })
	if err != nil {
		return &os.LinkError{Op: "rename", Old: filepath.Join(d.file.Name(), from), New: to, Err: err}
	}
	return nil
}

// Sync is SyncDir.
func (d *Directory) Sync() error {
	err := d.file.Sync()
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.EBADF) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

// Close closes the directory.
func (d *Directory) Close() error { return d.file.Close() }

// CreateRenamable is Create for a private file that is written, and that may be renamed while it is open.
func CreateRenamable(path string) (*os.File, error) { return Create(path, os.O_WRONLY, 0o600) }

// HasHardLink reports whether a file has a second name.
func HasHardLink(info os.FileInfo) bool {
	stat, isKnown := info.Sys().(*syscall.Stat_t)
	return isKnown && stat.Nlink > 1
}
