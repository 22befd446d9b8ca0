package disk

import "golang.org/x/sys/unix"

// searchOnly opens a directory without the permission to read it.
const searchOnly = unix.O_PATH

// readLink returns the target and the owner of one and the same symbolic link.
func readLink(dir int, name string) (target string, info unix.Stat_t, isLink bool) {
	link, err := openAt(dir, name, unix.O_PATH|unix.O_NOFOLLOW, 0)
	if err != nil {
		return "", info, false
	}
	defer func() { _ = unix.Close(link) }() // it was only read
	buf := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(link, "", buf)
	if err != nil {
		return "", info, false
	}
	err = unix.Fstat(link, &info)
	return string(buf[:n]), info, err == nil
}

// isOfKernel reports whether the entry is in /proc, where /dev/stdout leads. No user makes the links there, and only
// the kernel can follow them.
func (e *entry) isOfKernel() bool {
	var volume unix.Statfs_t
	err := unix.Fstatfs(e.dir, &volume)
	return err == nil && volume.Type == unix.PROC_SUPER_MAGIC
}
