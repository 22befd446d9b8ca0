//go:build unix && !linux

package disk

import "golang.org/x/sys/unix"

const searchOnly = unix.O_RDONLY

// readLink returns the target and the owner of one and the same symbolic link. A rename in between changes Ctim.
func readLink(dir int, name string) (target string, info unix.Stat_t, isLink bool) {
	err := unix.Fstatat(dir, name, &info, unix.AT_SYMLINK_NOFOLLOW)
	if err != nil {
		return "", info, false
	}
	buf := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(dir, name, buf)
	if err != nil {
		return "", info, false
	}
	var after unix.Stat_t
	err = unix.Fstatat(dir, name, &after, unix.AT_SYMLINK_NOFOLLOW)
	return string(buf[:n]), info, err == nil && after.Ino == info.Ino && after.Ctim == info.Ctim
}

func (*entry) isOfKernel() bool { return false }
