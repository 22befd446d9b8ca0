package testserver

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"syscall"
)

// Memory is a network that waits only on channels and timers, as testing/synctest needs it.
type Memory struct {
	mu        sync.Mutex
	reserved  int
	listeners map[string]*memoryListener
	open      map[net.Conn]bool // the inner ends of the connections
	closed    bool
}

// NewMemory returns a network in which every address refuses.
func NewMemory() *Memory {
	return &Memory{listeners: map[string]*memoryListener{}, open: map[net.Conn]bool{}}
}

// Reserve counts the ports from 1. Nothing listens there, so a client that dials them over TCP fails at once.
func (n *Memory) Reserve() (string, error) {
	n.reserved++
	return fmt.Sprintf("127.0.0.1:%d", n.reserved), nil
}

func (n *Memory) Listen(addr string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	l := &memoryListener{addr: net.TCPAddrFromAddrPort(at), conns: make(chan net.Conn), closed: make(chan struct{})}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners[addr] = l
	return l, nil
}

func (n *Memory) Dial(ctx context.Context, addr string) (net.Conn, error) {
	refused := &net.OpError{Op: "dial " + addr, Err: syscall.ECONNREFUSED}
	n.mu.Lock()
	l := n.listeners[addr]
	if l == nil || n.closed {
		n.mu.Unlock()
		return nil, refused
	}
	// With a copy between two pipes, a write returns before the other end reads, as on a socket.
	dialed, a := net.Pipe()
	b, accepted := net.Pipe()
	n.open[a], n.open[b] = true, true
	n.mu.Unlock()
	go n.carry(a, b)
	go n.carry(b, a)

	from := &net.TCPAddr{IP: l.addr.IP}
	var err error
	select {
	case l.conns <- memoryConn{accepted, l.addr, from}:
		return memoryConn{dialed, from, l.addr}, nil
	case <-l.closed:
		err = refused
	case <-ctx.Done():
		err = ctx.Err()
	}
	_ = dialed.Close()
	return nil, err
}

// carry copies one direction of a connection, and passes its end on.
func (n *Memory) carry(to, from net.Conn) {
	_, _ = io.Copy(to, from)
	_ = to.Close()
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.open, to)
}

func (n *Memory) Close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
	for c := range n.open {
		_ = c.Close()
	}
}

type memoryListener struct {
	addr   *net.TCPAddr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *memoryListener) Addr() net.Addr { return l.addr }

func (l *memoryListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *memoryListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// memoryConn has loopback addresses: a client follows a redirect to loopback only from there.
type memoryConn struct {
	net.Conn
	local, remote net.Addr
}

func (c memoryConn) LocalAddr() net.Addr  { return c.local }
func (c memoryConn) RemoteAddr() net.Addr { return c.remote }
