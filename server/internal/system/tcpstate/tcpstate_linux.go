package tcpstate

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// Known says whether this system can answer ClosedByPeer, Ended and Delivered.
const Known = true

// ClosedByPeer reports whether the other side has closed the connection in order, and this side has not.
func ClosedByPeer(nc syscall.Conn) bool { return stateOf(nc) == unix.BPF_TCP_CLOSE_WAIT }

// Ended reports whether the other side has closed the connection in order, or the connection was reset. Unlike an
// orderly close, a reset does not prove that the other side's process has ended (SPEC.md 4.10).
func Ended(nc syscall.Conn) bool {
	state := stateOf(nc)
	return state == unix.BPF_TCP_CLOSE_WAIT || state == unix.BPF_TCP_CLOSE
}

// stateOf returns 0 if the kernel does not tell the state.
func stateOf(nc syscall.Conn) (state uint8) {
	raw, err := nc.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil {
			state = info.State
		}
	})
	return state
}

// Delivered reports whether the other side's kernel has confirmed all that was written.
func Delivered(nc syscall.Conn) (delivered bool) {
	raw, err := nc.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) {
		unconfirmed, err := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		delivered = err == nil && unconfirmed == 0
	})
	return delivered
}
