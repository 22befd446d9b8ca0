package tcpstate

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// Known says whether this system can answer ClosedByPeer and Delivered.
const Known = true

// ClosedByPeer reports whether the other side has closed the connection in order, and this side has not.
func ClosedByPeer(nc syscall.Conn) (closed bool) {
	raw, err := nc.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		closed = err == nil && info.State == unix.BPF_TCP_CLOSE_WAIT
	})
	return closed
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
