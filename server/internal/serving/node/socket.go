package node

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"syscall"
	"time"

	"github.com/stile-lock/stile/server/internal/peers/transport"
)

// socket is the network's side of a connection.
type socket struct {
	nc   net.Conn
	base net.Conn        // nc, or the connection below its TLS
	tls  *tls.Conn       // nil: no TLS
	raw  syscall.RawConn // of base; nil if that is not TCP

	// Only the writer uses these; see outbound.writing.
	try  tryWrite
	poll poll
}

// attach takes a connection that was accepted. withTLS is nil if the node speaks none.
func (s *socket) attach(nc net.Conn, withTLS *tls.Config) {
	s.nc, s.base = nc, nc
	if tcp, ok := nc.(syscall.Conn); ok {
		transport.Tune(nc)
		s.raw, _ = tcp.SyscallConn()
	}
	_, inMemory := nc.(pipe)
	if withTLS != nil && !inMemory {
		s.tls = tls.Server(nc, withTLS)
		s.nc = s.tls
	}
}

// tryWrite writes without blocking. If n < len(b) and err is nil, the kernel's buffer is
// full, or there are no such writes here.
//
// A TLS connection is unusable after a record was written in part. So it writes only what
// the kernel will take as a whole.
func (s *socket) tryWrite(b []byte) (n int, err error) {
	if s.tls == nil {
		return s.try.do(s.raw, b)
	}
	if len(b) > surelyTaken || !s.poll.ask(s.raw).writable {
		return 0, nil
	}
	return s.tls.Write(b)
}

// surelyTaken is how many bytes the kernel takes at once, with what TLS adds, if it takes
// any: it says so only when a third of its buffer is free, which has 16 KiB at least.
const surelyTaken = 4 << 10

// poll asks the kernel for the state of a socket. It is a part of the connection, so that
// asking allocates nothing. One goroutine at a time uses it.
type poll struct {
	f     func(fd uintptr)
	state socketState
}

// socketState is zero if it is unknown.
type socketState struct {
	inputEnded bool // the client has closed the socket or its sending half; there may be input left to read
	writable   bool // a third of the kernel's buffer is free
}

func (p *poll) ask(raw syscall.RawConn) socketState {
	if p.f == nil {
		p.f = func(fd uintptr) { p.state = stateOf(fd) }
	}
	if raw == nil || raw.Control(p.f) != nil {
		return socketState{}
	}
	return p.state
}

// maxRecord is how many bytes a record of TLS has at most. A client can only read a whole
// record, so the answers in it count as written when the kernel has all of it.
const maxRecord = 16 << 10

// write blocks until some of b is written, or a record of it, for the timeout at most.
func (s *socket) write(b []byte, timeout time.Duration) (n int, err error) {
	if s.tls != nil {
		b = b[:min(len(b), maxRecord)]
	}
	_ = s.nc.SetWriteDeadline(time.Now().Add(timeout))
	defer func() { _ = s.nc.SetWriteDeadline(time.Time{}) }() // it would end a later tryWrite
	return s.nc.Write(b)
}

// cut resets the connection.
func (s *socket) cut() {
	if tcp, ok := s.base.(interface{ SetLinger(int) error }); ok {
		_ = tcp.SetLinger(0)
	}
	_ = s.base.Close()
}

// certificate returns the client's, if it has shown one that the node has verified.
func (s *socket) certificate() *x509.Certificate {
	if s.tls == nil {
		return nil
	}
	if chains := s.tls.ConnectionState().VerifiedChains; len(chains) > 0 {
		return chains[0][0]
	}
	return nil
}
