// Package disk has the operations on files that differ between systems.
package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// ErrLocked says that another process has locked a file.
var ErrLocked = errors.New("the file is locked")

// Lock locks a file against other processes, or fails at once. They can still read it. The system
// releases the lock when the file is closed, and when the process ends.
func Lock(f *os.File) error { return lock(f) }

// LockDir is Lock for a directory, which stays locked until the returned file is closed. Its only error is ErrLocked.
// The file is nil where a directory can't be locked.
func LockDir(dir string) (*os.File, error) { return lockDir(dir) }

// SyncDir writes the entries of a directory to the disk. It does nothing on a file system that can't sync a directory,
// such as some shared folders of virtual machines.
func SyncDir(dir string) error { return syncDir(dir) }

// SyncData writes the data and the size of a file to the disk. Unlike f.Sync it need not wait for the file's times.
func SyncData(f *os.File) error { return syncData(f) }

// MakeDir creates a private directory and its parents, as far as they are missing. It syncs the entries that it has
// made: otherwise a power cut could lose the directory, with all that was synced in it.
func MakeDir(dir string) error {
	var changed []string
	for missing := filepath.Clean(dir); missing != filepath.Dir(missing); missing = filepath.Dir(missing) {
		_, err := os.Stat(missing)
		if err == nil {
			break
		}
		changed = append(changed, filepath.Dir(missing))
	}
	err := mkdirAll(dir, false)
	if err != nil {
		return err
	}
	for _, parent := range changed {
		_ = syncDir(parent) // a process may be allowed to write a directory, and not to open it
	}
	return nil
}

// Public reports whether every user can read a regular file. On Windows the mode does not tell,
// and the result is false.
//
// The mode does not tell in /run/secrets either. Docker mounts a container's secrets there, with the owner that
// they have on the host. They must be readable by all for the container's user, and a directory on the host protects them.
func Public(name string, info fs.FileInfo) bool {
	if runtime.GOOS == "windows" || strings.HasPrefix(name, "/run/secrets/") {
		return false
	}
	return info.Mode().IsRegular() && info.Mode().Perm()&0o004 != 0 && !isInPrivateDir(name)
}

// isInPrivateDir reports whether other users can't enter one of the directories above a file. Of a symbolic
// link, the target counts.
func isInPrivateDir(name string) bool {
	// The working directory may be known by a link too. Abs would resolve a ".." in name without regard to links.
	if !filepath.IsAbs(name) {
		wd, _ := os.Getwd() // without it, the file is not found
		name = wd + string(filepath.Separator) + name
	}
	path, err := filepath.EvalSymlinks(name)
	if err != nil {
		return errors.Is(err, fs.ErrPermission)
	}
	for path != filepath.Dir(path) {
		path = filepath.Dir(path)
		dir, err := os.Stat(path)
		if err == nil && dir.Mode().Perm()&0o001 == 0 {
			return true
		}
	}
	return false
}

// Space returns how many bytes this process may still write to the volume of a directory, and its size.
// Both are 0 if the file system does not report its free space.
func Space(dir string) (free, size int64, err error) { return space(dir) }

// Preallocated returns how many bytes a file takes beyond its size. XFS reserves up to as much again for a file that grows.
func Preallocated(info fs.FileInfo) int64 { return max(0, allocated(info)-info.Size()) }

// BecomeOwnerOf makes a process of root go on as the owner of a file, so that this user can read
// what it writes. For other users it does nothing.
func BecomeOwnerOf(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return giveUp(info)
}
