package proxyproto

import (
	"net"
	"sync"
)

// Skip returns a listener whose connections drop the header, if they begin with one. Their remote
// address stays that of the proxy.
func Skip(l net.Listener) net.Listener { return skipper{l, false} }

// Follow is like Skip, but after the first Read the remote address is that of the proxy's client.
func Follow(l net.Listener) net.Listener { return skipper{l, true} }

// NamesClient reports whether a connection of Skip or Follow has begun with the address of a proxy's
// client. It is false before the first Read, and for any other connection.
func NamesClient(nc net.Conn) bool {
	s, ok := nc.(*skipping)
	return ok && s.proxied.client.Load() != nil
}

type skipper struct {
	net.Listener
	follows bool
}

func (s skipper) Accept() (net.Conn, error) {
	nc, err := s.Listener.Accept()
	if tcp, ok := nc.(*net.TCPConn); ok && err == nil {
		p := &Conn{TCPConn: tcp}
		if s.follows {
			nc = p
		}
		return &skipping{Conn: nc, proxied: p, header: sync.OnceValue(p.ReadHeader)}, nil
	}
	return nc, err
}

// skipping reads the header at the first Read, under the reader's deadline. In Accept a silent
// client would delay all others.
type skipping struct {
	net.Conn
	proxied *Conn
	header  func() error
}

func (s *skipping) Read(b []byte) (int, error) {
	if err := s.header(); err != nil {
		return 0, err
	}
	return s.proxied.Read(b)
}

// CloseWrite lets net/http deliver a response to a request that it has not read to its end.
func (s *skipping) CloseWrite() error { return s.proxied.CloseWrite() }

// NetConn returns the connection below, as that of a tls.Conn does.
func (s *skipping) NetConn() net.Conn { return s.proxied.TCPConn }
