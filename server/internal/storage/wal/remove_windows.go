package wal

import (
	"path/filepath"

	"github.com/stile-lock/stile/server/internal/system/disk"
)

// Remove implements FS. Windows can't remove an open file, so its blocks are freed at once.
func (d *Dir) Remove(name string) error {
	path := d.Path(name)
	err := disk.Remove(path)
	if err != nil {
		return Refused(err)
	}
	return disk.SyncDir(filepath.Dir(path))
}
