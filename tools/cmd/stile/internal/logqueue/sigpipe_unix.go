//go:build unix

package logqueue

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// withoutSIGPIPE returns another descriptor for os.Stderr. Go ends a program that writes to a broken
// pipe through the descriptors 1 and 2, which could come before a release or a renewal.
func withoutSIGPIPE(w io.Writer) io.Writer {
	if w != os.Stderr {
		return w
	}
	fd, err := unix.FcntlInt(uintptr(unix.Stderr), unix.F_DUPFD_CLOEXEC, unix.Stderr+1)
	if err != nil {
		return w
	}
	return os.NewFile(uintptr(fd), os.Stderr.Name())
}
