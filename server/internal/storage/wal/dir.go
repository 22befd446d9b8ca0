package wal

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/stile-lock/stile/server/internal/system/disk"
)

// Dir is a directory on a disk. It must exist.
type Dir string

// List implements FS.
func (d Dir) List() ([]string, error) {
	entries, err := os.ReadDir(string(d))
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, err
}

// Read implements FS.
func (d Dir) Read(name string) ([]byte, error) { return os.ReadFile(filepath.Join(string(d), name)) }

// Open implements FS.
func (d Dir) Open(name string, size int64) (File, error) {
	f, err := disk.Create(filepath.Join(string(d), name), os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	// By its name, because Windows can't truncate through a handle that appends.
	if err := os.Truncate(f.Name(), size); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// ReadAt is that of RandomFS.
func (d Dir) ReadAt(name string, b []byte, offset int64) (int, error) {
	f, err := os.Open(filepath.Join(string(d), name))
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }() // it was only read
	return f.ReadAt(b, offset)
}

// OpenRandom is that of RandomFS.
func (d Dir) OpenRandom(name string, size int64) (RandomFile, error) {
	f, err := disk.Create(filepath.Join(string(d), name), os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	if err := f.Truncate(size); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return randomFile{f}, nil
}

type randomFile struct{ *os.File }

func (f randomFile) Sync() error { return disk.SyncData(f.File) }

func (f randomFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// Sync implements FS.
func (d Dir) Sync() error { return disk.SyncDir(string(d)) }
