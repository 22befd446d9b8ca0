//go:build unix

package cli

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// isClosed reports whether the program was started with this file closed. Go's
// runtime then opens /dev/null for reading and writing, while a shell's >/dev/null
// is write-only. If a parent opened it for both, the output is lost just the same.
func isClosed(f *os.File) bool {
	is, err1 := f.Stat()
	null, err2 := os.Stat(os.DevNull)
	flags, err3 := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0)
	if err1 != nil || err2 != nil || err3 != nil || is.Mode()&os.ModeCharDevice == 0 {
		return false
	}
	a, ok1 := is.Sys().(*syscall.Stat_t)
	b, ok2 := null.Sys().(*syscall.Stat_t)
	return ok1 && ok2 && a.Rdev == b.Rdev && flags&unix.O_ACCMODE == unix.O_RDWR
}
