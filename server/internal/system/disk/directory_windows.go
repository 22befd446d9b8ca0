package disk

import (
	"os"
	"path/filepath"
)

// Directory is a directory. Windows has no low limit on open files, so the directory needn't stay open.
type Directory struct{ path string }

// OpenDirectory opens a directory.
func OpenDirectory(path string) (*Directory, error) { return &Directory{path}, nil }

// Rename renames a file within the directory. The file may be open if CreateRenamable has opened it.
func (d *Directory) Rename(from, to string) error {
	return os.Rename(filepath.Join(d.path, from), filepath.Join(d.path, to))
}

// Sync is SyncDir.
func (d *Directory) Sync() error { return syncDir(d.path) }

// Close closes the directory.
func (d *Directory) Close() error { return nil }

// CreateRenamable is Create for a private file that is written, and that may be renamed while it is open.
// That needs FILE_SHARE_DELETE, which os.Root sets and os.OpenFile does not.
func CreateRenamable(path string) (*os.File, error) {
	root, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }() // nothing was written to it
	return root.OpenFile(filepath.Base(path), os.O_WRONLY|os.O_CREATE, 0o600)
}

// HasHardLink is false, because the information of a file doesn't tell on Windows.
func HasHardLink(os.FileInfo) bool { return false }
