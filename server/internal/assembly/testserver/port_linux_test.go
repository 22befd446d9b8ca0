package testserver

import (
	"fmt"
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAReservedPortIsOnlyForAListener(t *testing.T) {
	port, held, err := reservePort()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = held.Close() }()
	for range 2 {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil {
			t.Fatal(err)
		}
		_ = l.Close()
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Close(fd) }()
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port}); err != unix.EADDRINUSE {
		t.Errorf("another socket binds the port: %v", err)
	}
}
