package httplocks

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
)

// A certificate is verified only once for a connection, which can carry requests for days (SPEC.md 10.4).

// noteState keeps the verified chains of each connection that has begun a request.
func (s *Server) noteState(nc net.Conn, state http.ConnState) {
	s.conns.State(nc, state)
	over, isTLS := nc.(*tls.Conn)
	switch {
	case isTLS && state == http.StateActive:
		s.chains.Store(nc, over.ConnectionState().VerifiedChains)
	case state == http.StateClosed:
		s.chains.Delete(nc)
	}
}

// CloseRevoked closes the connections whose CA was removed, which also ends their waits. A caller with a new
// certificate then connects again, whereas it could take a refusal for the loss of its lock.
func (s *Server) CloseRevoked() {
	s.chains.Range(func(nc, chains any) bool {
		if s.isRevoked(chains.([][]*x509.Certificate)) {
			_ = socketOf(nc.(net.Conn)).Close()
		}
		return true
	})
}

func (s *Server) isRevoked(chains [][]*x509.Certificate) bool {
	return s.cfg.HasRemovedCA != nil && s.cfg.HasRemovedCA(chains)
}
