//go:build unix

package disk

import (
	"errors"
	"os"
	"syscall"
)

func space(dir string) (free, size int64, err error) {
	var s syscall.Statfs_t
	err = syscall.Statfs(dir, &s)
	for errors.Is(err, syscall.EINTR) {
		err = syscall.Statfs(dir, &s)
	}
	if err != nil {
		return 0, 0, err
	}
	free, size = spaceOf(&s)
	return free, size, nil
}

func spaceOf(s *syscall.Statfs_t) (free, size int64) {
	return blockCounts{unit: blockSize(s), total: s.Blocks, free: s.Bfree, available: uint64(s.Bavail)}.space()
}

// allocated counts in the unit of stat(2), which is the same on every file system.
func allocated(info os.FileInfo) int64 { return info.Sys().(*syscall.Stat_t).Blocks * 512 }

func giveUp(to os.FileInfo) error {
	owner := to.Sys().(*syscall.Stat_t)
	if os.Geteuid() != 0 || owner.Uid == 0 {
		return nil
	}
	if err := syscall.Setgid(int(owner.Gid)); err != nil {
		return err
	}
	return syscall.Setuid(int(owner.Uid))
}
