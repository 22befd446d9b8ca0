// Package tcp opens the connections of the server half, the client half and their
// mutants. They are the system's, unless a test has called Simulate.
package tcp

import (
	"context"
	"net"

	"github.com/stile-lock/stile/conformance/ports"
)

// Conn is a connection that is not encrypted.
type Conn interface {
	net.Conn
	CloseWrite() error
	SetLinger(seconds int) error
	SetReadBuffer(bytes int) error
	SetWriteBuffer(bytes int) error
}

// simulated is nil on the system's network.
var simulated *network

// Simulate moves the later connections of this process into memory, where
// testing/synctest can run them on virtual time. It is for TestMain.
func Simulate() { simulated = &network{listeners: map[string]*listener{}} }

// Simulated reports whether Simulate was called.
func Simulated() bool { return simulated != nil }

// Dial connects to an address.
func Dial(ctx context.Context, addr string) (net.Conn, error) {
	if Simulated() {
		return simulated.dial(ctx, addr)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

// Listen listens on an address. The port 0 stands for a free one.
func Listen(addr string) (net.Listener, error) {
	if Simulated() {
		return simulated.listen(addr)
	}
	return net.Listen("tcp", addr)
}

// Reserve listens on a port of 127.0.0.1 that nobody else takes until Free.
func Reserve() (net.Listener, error) {
	if Simulated() {
		return simulated.listen("127.0.0.1:0")
	}
	return ports.Listen("127.0.0.1")
}

// Free gives the port of Reserve back.
func Free(addr string) {
	if !Simulated() {
		ports.Free(addr)
	}
}
