package wal

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/stile-lock/stile/server/internal/system/disk"
)

// Dir is a directory on a disk. It must exist.
type Dir string

// ReadAt is that of FS.
func (d Dir) ReadAt(name string, b []byte, offset int64) (int, error) {
	f, err := disk.Open(filepath.Join(string(d), name))
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }() // it was only read
	return f.ReadAt(b, offset)
}

// Open is that of FS.
func (d Dir) Open(name string, size int64) (File, error) {
	f, err := disk.Create(filepath.Join(string(d), name), os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	if err := f.Truncate(size); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return diskFile{f}, nil
}

type diskFile struct{ *os.File }

func (f diskFile) Sync() error { return disk.SyncData(f.File) }

func (f diskFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
