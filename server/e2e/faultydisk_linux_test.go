package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/stile-lock/stile/conformance/need"
)

func init() { helpers["faulty-disk"] = execOnFaultyDisk }

// A diskCall is a system call of a node that a faultyDisk sees.
type diskCall struct {
	number int32
	path   string // empty for a removal
}

func (c diskCall) isFlush() bool { return c.number == unix.SYS_FSYNC || c.number == unix.SYS_FDATASYNC }

// A fault returns the error of a call, or 0 to let the call go on. The call hangs for as long as the fault blocks.
type fault func(diskCall) syscall.Errno

// faultyDisk stands between one node and the kernel, with seccomp_unotify(2). The zero value has no fault.
type faultyDisk struct {
	fault   atomic.Pointer[fault]
	flushes atomic.Int64
}

func (d *faultyDisk) set(f fault) { d.fault.Store(&f) }

func (d *faultyDisk) mend() { d.fault.Store(nil) }

// failing is the fault of a disk on which one system call always fails.
func failing(number int32, err syscall.Errno) fault {
	return func(c diskCall) syscall.Errno {
		if c.number == number {
			return err
		}
		return 0
	}
}

// under changes a command so that it runs on this disk.
func (d *faultyDisk) under(t *testing.T, cmd *exec.Cmd) *exec.Cmd {
	t.Helper()
	if !canWatchCalls() {
		need.SkipOrFail(t, "this test needs the notifications of seccomp")
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	must(t, err)
	theirs := os.NewFile(uintptr(pair[1]), "socket")
	cmd.ExtraFiles = []*os.File{theirs}
	cmd.Args = append([]string{"helper", cmd.Path}, cmd.Args[1:]...)
	cmd.Path = "/proc/self/exe"
	cmd.Env = append(cmd.Env, helperEnv+"=faulty-disk")
	var serving sync.WaitGroup
	serving.Go(func() {
		listener, err := receiveFile(pair[0])
		if err != nil {
			t.Errorf("the faulty disk: %v", err)
			return
		}
		d.serve(t, listener)
	})
	t.Cleanup(func() {
		_ = theirs.Close() // ends receiveFile if the command has never run
		serving.Wait()
	})
	return cmd
}

func canWatchCalls() bool {
	action := uint32(unix.SECCOMP_RET_USER_NOTIF)
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_GET_ACTION_AVAIL, 0, uintptr(unsafe.Pointer(&action)))
	return errno == 0
}

// receiveFile takes one descriptor from a socket, and closes the socket.
func receiveFile(socket int) (int, error) {
	defer func() { _ = unix.Close(socket) }() // it was only read
	control := make([]byte, unix.CmsgSpace(4))
	_, length, _, _, err := unix.Recvmsg(socket, make([]byte, 1), control, unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		return 0, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:length])
	if len(messages) == 0 {
		return 0, errors.Join(errors.New("the helper has sent no descriptor"), err)
	}
	descriptors, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return 0, err
	}
	return descriptors[0], nil
}

// notification and response are seccomp_notif and seccomp_notif_resp of the kernel.
type (
	notification struct {
		id        uint64
		thread, _ uint32
		number, _ int32
		_         uint64
		args      [6]uint64
	}
	response struct {
		id    uint64
		_     int64
		errno int32
		flags uint32
	}
)

// serve answers calls until the test ends.
func (d *faultyDisk) serve(t *testing.T, listener int) {
	var answering sync.WaitGroup
	for t.Context().Err() == nil {
		ready := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		_, _ = unix.Poll(ready, 50) // a signal is like a timeout
		if ready[0].Revents&unix.POLLHUP != 0 {
			break
		}
		if ready[0].Revents&unix.POLLIN == 0 {
			continue
		}
		var call notification
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&call)))
		if errno == 0 { // otherwise a signal has interrupted the call, which comes again
			answering.Go(func() { d.answer(listener, call) })
		}
	}
	answering.Wait()
	_ = unix.Close(listener) // nothing is written to it
}

func (d *faultyDisk) answer(listener int, n notification) {
	call := diskCall{number: n.number}
	call.path, _ = os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", n.thread, int32(n.args[0])))
	if call.isFlush() {
		d.flushes.Add(1)
	}
	answer := response{id: n.id}
	current := d.fault.Load()
	if current != nil {
		answer.errno = -int32((*current)(call))
	}
	if answer.errno == 0 {
		answer.flags = unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE
	}
	// This fails only if the call is over.
	_, _, _ = unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&answer)))
}

// execOnFaultyDisk sends the listener for its calls to descriptor 3, and becomes the program in args.
func execOnFaultyDisk(args []string) error {
	runtime.LockOSThread() // the filter is that of one thread
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}}
	for _, number := range []uint32{unix.SYS_FSYNC, unix.SYS_FDATASYNC, unix.SYS_FLOCK, unix.SYS_UNLINKAT, unix.SYS_PWRITE64} {
		filter = append(filter,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: number, Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF})
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW})
	err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
	if err != nil {
		return err
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return fmt.Errorf("seccomp: %w", errno)
	}
	const socket = 3
	err = errors.Join(unix.Sendmsg(socket, []byte{0}, unix.UnixRights(int(listener)), nil, 0), unix.Close(socket), os.Unsetenv(helperEnv))
	if err != nil {
		return err
	}
	return syscall.Exec(args[0], args, os.Environ())
}
