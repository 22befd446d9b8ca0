package tcp

import (
	"context"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

// latency is the time of a dial or a read. Without it, a peer that retries without a
// pause would keep virtual time from advancing.
const latency = 100 * time.Microsecond

// network is a network in memory. It gives each port out once in 65,535 times, so
// the bubbles of testing/synctest, which must not share channels, can share it.
type network struct {
	mu        sync.Mutex
	listeners map[string]*listener
	port      uint16
}

type listener struct {
	network *network
	addr    net.Addr
	backlog chan *conn // closed with the listener
}

func (n *network) listen(addr string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for at.Port() == 0 {
		n.port++
		at = netip.AddrPortFrom(at.Addr(), n.port)
	}
	if n.listeners[at.String()] != nil {
		return nil, os.NewSyscallError("bind", syscall.EADDRINUSE)
	}
	l := &listener{network: n, addr: net.TCPAddrFromAddrPort(at), backlog: make(chan *conn, 4096)}
	n.listeners[at.String()] = l
	return l, nil
}

func (n *network) dial(ctx context.Context, addr string) (net.Conn, error) {
	time.Sleep(latency)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if host, port, _ := net.SplitHostPort(addr); host == "localhost" || net.ParseIP(host).IsUnspecified() {
		addr = net.JoinHostPort("127.0.0.1", port)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[addr]
	if l == nil || len(l.backlog) == cap(l.backlog) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	client, server := pair(l.addr)
	l.backlog <- server
	return client, nil
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Accept() (net.Conn, error) {
	c, ok := <-l.backlog
	if !ok {
		return nil, net.ErrClosed
	}
	return c, nil
}

// Close resets the connections that were not accepted.
func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.network.listeners[l.addr.String()] != l {
		return net.ErrClosed
	}
	delete(l.network.listeners, l.addr.String())
	close(l.backlog)
	for c := range l.backlog {
		c.change(func() { c.peer.reset = true })
	}
	return nil
}
