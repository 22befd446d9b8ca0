package testserver

import (
	"context"
	"fmt"
	"io"
	"net"
)

// Network carries the connections of one server's nodes.
type Network interface {
	// Reserve returns a free address, which stays this server's while its node is down.
	Reserve() (addr string, err error)
	Listen(addr string) (net.Listener, error)
	Dial(ctx context.Context, addr string) (net.Conn, error)
	Close()
}

// Loopback is the network of this machine.
type Loopback struct{ reserved []io.Closer }

func (n *Loopback) Reserve() (string, error) {
	port, held, err := reservePort()
	if err != nil {
		return "", fmt.Errorf("no free port on 127.0.0.1: %w", err)
	}
	n.reserved = append(n.reserved, held)
	return fmt.Sprintf("127.0.0.1:%d", port), nil
}

func (*Loopback) Listen(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }

func (*Loopback) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

func (n *Loopback) Close() {
	for _, held := range n.reserved {
		_ = held.Close()
	}
}
