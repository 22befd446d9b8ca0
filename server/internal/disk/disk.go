// Package disk has the operations on files that differ between systems.
package disk

import (
	"io/fs"
	"os"
	"runtime"
)

// Lock locks a file against other processes, or fails at once. They can still read it. The system
// releases the lock when the file is closed, and when the process ends.
func Lock(f *os.File) error { return lock(f) }

// SyncDir writes the entries of a directory to the disk.
func SyncDir(dir string) error { return syncDir(dir) }

// Public reports whether every user can read a regular file. On Windows the mode does not tell,
// and the result is false.
func Public(info fs.FileInfo) bool {
	return runtime.GOOS != "windows" && info.Mode().IsRegular() && info.Mode().Perm()&0o004 != 0
}
