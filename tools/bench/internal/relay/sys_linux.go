package relay

import (
	"cmp"
	"errors"
	"io"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// raw reads and writes a descriptor that never blocks. An ordinary system call in an idle process
// wakes the runtime's monitor thread, which would cost half as much again.
type raw struct{ conn syscall.RawConn }

func direct(c conn) (io.ReadWriter, error) {
	rc, err := c.SyscallConn()
	return raw{rc}, err
}

// call repeats a system call until the descriptor is ready for it.
func call(whenReady func(func(uintptr) bool) error, trap uintptr, p []byte) (n int, err error) {
	closed := whenReady(func(fd uintptr) bool {
		count, _, errno := unix.RawSyscall(trap, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)))
		if errno == 0 {
			n = int(count)
		} else if errno != unix.EAGAIN {
			err = errno
		}
		return errno != unix.EAGAIN
	})
	return n, cmp.Or(closed, err)
}

func (r raw) Read(p []byte) (int, error) {
	n, err := call(r.conn.Read, unix.SYS_READ, p)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

func (r raw) Write(p []byte) (done int, err error) {
	for n := 0; done < len(p) && err == nil; done += n {
		n, err = call(r.conn.Write, unix.SYS_WRITE, p[done:])
	}
	return done, err
}

// timer is some microseconds late, where time.Sleep is a millisecond late. Unlike nanosleep, it
// waits in Go's poller and blocks no thread.
type timer struct {
	fd          uintptr
	file        *os.File
	reader      io.Reader
	expirations [8]byte
}

func newTimer() (*timer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	t := &timer{fd: uintptr(fd), file: os.NewFile(uintptr(fd), "timer")}
	if t.reader, err = direct(t.file); err != nil {
		return nil, errors.Join(err, t.close())
	}
	return t, nil
}

// sleep needs a positive duration: zero would stop the timer.
func (t *timer) sleep(d time.Duration) error {
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}
	if _, _, errno := unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, t.fd, 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0); errno != 0 {
		return os.NewSyscallError("timerfd_settime", errno)
	}
	_, err := t.reader.Read(t.expirations[:])
	return err
}

func (t *timer) close() error { return t.file.Close() }
