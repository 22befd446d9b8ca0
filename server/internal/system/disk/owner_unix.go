//go:build unix

package disk

import (
	"errors"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

func belongsToRoot(info fs.FileInfo) bool { return info.Sys().(*syscall.Stat_t).Uid == 0 }

// giveTo gives a new file the owner of another file. It reports no error, because root can work with a file that it
// has to keep, as on a file system without owners.
func giveTo(owner fs.FileInfo, f *os.File) {
	info, err := f.Stat()
	if err != nil {
		return
	}
	from, to := info.Sys().(*syscall.Stat_t), owner.Sys().(*syscall.Stat_t)
	group := to.Gid
	if info.Mode().Perm()&0o070 != 0 {
		group = from.Gid // another group would mean other readers
	}
	err = f.Chown(int(to.Uid), int(group))
	// In a container, root may have the capability to give a file away, but not the one to open it afterwards.
	if err == nil && !mayUse(f.Name()) {
		_ = f.Chown(int(from.Uid), int(from.Gid))
	}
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
func mayUseAs(owner fs.FileInfo, paths []string) bool {
	to := owner.Sys().(*syscall.Stat_t)
	user, group := os.Getuid(), os.Getgid()
	err := errors.Join(syscall.Setregid(int(to.Gid), -1), syscall.Setreuid(int(to.Uid), -1))
	may := err == nil && mayUse(paths...)
	_ = syscall.Setreuid(user, -1) // these two fail only if nothing has changed
	_ = syscall.Setregid(group, -1)
	return may
}
