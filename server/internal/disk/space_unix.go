//go:build unix

package disk

import (
	"os"
	"syscall"
)

func space(dir string) (free, size int64, err error) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(dir, &s); err != nil {
		return 0, 0, err
	}
	free, size = spaceOf(&s)
	return free, size, nil
}

func spaceOf(s *syscall.Statfs_t) (free, size int64) {
	return int64(s.Bavail) * blockSize(s), int64(s.Blocks) * blockSize(s)
}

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
