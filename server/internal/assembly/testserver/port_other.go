//go:build !linux

package testserver

import (
	"io"
	"net"
)

// reservePort only finds a free port: on macOS, a port that is bound without a listener does not refuse
// connections. These systems give out ports in turn, so it stays free for long.
func reservePort() (port int, held io.Closer, err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, nil, err
	}
	return l.Addr().(*net.TCPAddr).Port, io.NopCloser(nil), l.Close()
}
