//go:build unix

package job

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// stopRight is the right to send the job its one SIGTERM. Many programs take a second one as the
// order to stop at once. Run and the guard share a pair of sockets with one byte in it, and whoever
// reads that byte sends the signal. If both processes die first, the kernel sends it, see signalAtClose.
type stopRight struct {
	ends [2]int
}

// stopFD is the guard's descriptor of the first socket. The second one follows.
const stopFD = releaseFD + 1

func newStopRight() (*stopRight, error) {
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, os.NewSyscallError("socketpair", err)
	}
	// No other process is started meanwhile.
	syscall.CloseOnExec(ends[0])
	syscall.CloseOnExec(ends[1])
	s := &stopRight{ends: ends}
	_, err = syscall.Write(ends[1], []byte{0})
	if err != nil {
		s.close()
		return nil, os.NewSyscallError("write", err)
	}
	return s, nil
}

// take reports whether the caller is the first, and so has to send SIGTERM.
func (s *stopRight) take() bool {
	for _, fd := range s.ends {
		_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETFL, unix.O_NONBLOCK) // clears O_ASYNC; fails only for a closed descriptor
	}
	n, _ := syscall.Read(s.ends[0], make([]byte, 1))
	return n == 1
}

// close gives the right up, so that the kernel sends nothing to processes that stay.
func (s *stopRight) close() {
	s.take()
	for _, fd := range s.ends {
		_ = syscall.Close(fd) // nothing can be lost
	}
}
