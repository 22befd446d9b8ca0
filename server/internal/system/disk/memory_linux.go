package disk

import (
	"path/filepath"

	"golang.org/x/sys/unix"
)

// IsInMemory reports whether an absolute path is on tmpfs or ramfs, or would be if it were created now.
func IsInMemory(path string) bool {
	var s unix.Statfs_t
	for unix.Statfs(path, &s) != nil {
		if path == filepath.Dir(path) {
			return false
		}
		path = filepath.Dir(path)
	}
	kind := uint32(s.Type) // its size and its sign depend on the processor
	return kind == unix.TMPFS_MAGIC || kind == unix.RAMFS_MAGIC
}
