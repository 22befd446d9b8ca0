// Package disk has the operations on files that differ between systems.
package disk

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// Lock locks a file against other processes, or fails at once. They can still read it. The system
// releases the lock when the file is closed, and when the process ends.
func Lock(f *os.File) error { return lock(f) }

// SyncDir writes the entries of a directory to the disk.
func SyncDir(dir string) error { return syncDir(dir) }

// SyncPath writes the entries that lead to a directory to the disk. It passes over the directories that it can't
// sync, such as those of other users: this process has created nothing in them.
func SyncPath(dir string) {
	dir, _ = filepath.Abs(dir)
	for parent := filepath.Dir(dir); parent != dir; dir, parent = parent, filepath.Dir(parent) {
		_ = syncDir(parent)
	}
}

// Public reports whether every user can read a regular file. On Windows the mode does not tell,
// and the result is false.
func Public(info fs.FileInfo) bool {
	return runtime.GOOS != "windows" && info.Mode().IsRegular() && info.Mode().Perm()&0o004 != 0
}

// Space returns how many bytes this process may still write to the volume of a directory, and its size.
func Space(dir string) (free, size int64, err error) { return space(dir) }

// BecomeOwnerOf makes a process of root go on as the owner of a file, so that this user can read
// what it writes. For other users it does nothing.
func BecomeOwnerOf(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return giveUp(info)
}
