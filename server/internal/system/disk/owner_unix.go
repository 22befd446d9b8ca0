//go:build unix

package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// ownerOfNewFiles returns the entry's directory, and whether a new file there is given to that directory's owner.
// Users share a sticky directory, and each keeps their own files in it.
func (e *entry) ownerOfNewFiles() (dir unix.Stat_t, isOfAnother bool) {
	err := unix.Fstat(e.dir, &dir)
	return dir, err == nil && dir.Uid != 0 && dir.Mode&unix.S_ISVTX == 0
}

// giveTo gives a new file the owner of another file. It reports no error, because root can work with a file that it
// has to keep, as on a file system without owners.
func giveTo(to *unix.Stat_t, file int, path string) {
	var from unix.Stat_t
	err := unix.Fstat(file, &from)
	if err != nil {
		return
	}
	group := to.Gid
	if from.Mode&0o070 != 0 {
		group = from.Gid // another group would mean other readers
	}
	err = unix.Fchown(file, int(to.Uid), int(group))
	// In a container, root may have the capability to give a file away, but not the one to open it afterwards.
	if err == nil && !mayUse(path) {
		_ = unix.Fchown(file, int(from.Uid), int(from.Gid))
	}
}

func onlyRootCanUse(path string, subdirs []string) bool {
	e, err := locate(path + "/.")
	if err != nil {
		return false
	}
	defer e.close()
	owner, isOfAnother := e.ownerOfNewFiles()
	paths := []string{path}
	for _, name := range subdirs {
		paths = append(paths, filepath.Join(path, name))
	}
	return isOfAnother && mayUse(paths...) && !mayUseAs(&owner, paths)
}

// mayUse reports whether the process's real user has the permission to read and write each of the files that exist.
func mayUse(paths ...string) bool {
	for _, path := range paths {
		err := unix.Access(path, unix.R_OK|unix.W_OK)
		if errors.Is(err, fs.ErrPermission) {
			return false
		}
	}
	return true
}

// mayUseAs is mayUse for the owner of a file. The effective user stays root, so the process can change back.
func mayUseAs(to *unix.Stat_t, paths []string) bool {
	user, group := os.Getuid(), os.Getgid()
	err := errors.Join(syscall.Setregid(int(to.Gid), -1), syscall.Setreuid(int(to.Uid), -1))
	may := err == nil && mayUse(paths...)
	_ = syscall.Setreuid(user, -1) // these two fail only if nothing has changed
	_ = syscall.Setregid(group, -1)
	return may
}
