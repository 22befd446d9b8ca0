package testserver

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// reservePort binds a socket to a free port, and does not listen. Until that is closed, Linux gives the
// port to nobody who asks for a free one, refuses connections to it, and lets a node listen on it.
func reservePort() (port int, held io.Closer, err error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, nil, err
	}
	socket := os.NewFile(uintptr(fd), "reserved port")
	var bound unix.Sockaddr
	if err = unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err == nil {
		err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
	}
	if err == nil {
		bound, err = unix.Getsockname(fd)
	}
	if err != nil {
		_ = socket.Close()
		return 0, nil, err
	}
	return bound.(*unix.SockaddrInet4).Port, socket, nil
}
