package wal

import (
	"path/filepath"

	"github.com/stile-lock/stile/server/internal/system/disk"
)

// Remove implements FS. Windows can't remove an open file, so its blocks are freed at once.
func (d Dir) Remove(name string) error {
	if err := disk.Remove(filepath.Join(string(d), name)); err != nil {
		return refused(err)
	}
	return disk.SyncDir(string(d))
}
