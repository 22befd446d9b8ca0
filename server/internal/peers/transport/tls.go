package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
)

// secure is the TLS handshake of the dialer.
func (m *Mesh) secure(ctx context.Context, nc net.Conn, peer uint8, addr string) (over net.Conn, refused bool, err error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, false, err
	}
	t := tls.Client(nc, m.cfg.TLS(host))
	err = t.HandshakeContext(ctx)
	var wrong *tls.CertificateVerificationError
	var plain tls.RecordHeaderError
	switch {
	case err == nil:
		return t, false, nil
	case errors.As(err, &wrong):
		return nil, false, incompatible{fmt.Errorf("%w: the peer's certificate is refused: %w; %s", errUnproved, err, fixPeerCertificate(wrong, host))}
	case refusedByAlert(err):
		return nil, false, incompatible{fmt.Errorf("%w: the peer refuses this node's TLS: %w", errUnproved, err)}
	case errors.As(err, &plain):
		return nil, false, incompatible{errors.New("the peer does not speak TLS: give all nodes --tls-cert, or none")}
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return nil, false, fmt.Errorf("%w; %s", m.noAnswer(peer), orLargePackets)
	case wasClosed(err):
		return nil, true, fmt.Errorf("connected, but %w: %w", errNoAnswer, err)
	}
	return nil, false, asIncompatible(fmt.Errorf("TLS: %w", err))
}

// fixPeerCertificate says how to fix the refused certificate of the peer at a host.
func fixPeerCertificate(err error, host string) string {
	var invalid x509.CertificateInvalidError
	var name x509.HostnameError
	switch {
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		if invalid.Cert != nil && invalid.Cert.IsCA {
			return fmt.Sprintf("the CA certificate %q has expired, or is not valid yet, or a clock is wrong: replace the file on that node, or this node's CA file", invalid.Cert.Subject)
		}
		return "it has expired, or is not valid yet, or a clock is wrong: replace the file on that node"
	case errors.As(err, &name):
		return "it must be for " + host + ", by which this node dials the peer"
	}
	return "it must be for " + host + ", and its authority must be in this node's --tls-ca (or in --tls-client-ca, if --tls-ca is not set)"
}

// fixOwnCertificate says how to fix this node's certificate, which the peer has refused
// with a TLS alert.
func fixOwnCertificate(err error) string {
	if strings.Contains(err.Error(), "expired certificate") {
		return "--tls-cert has expired, or is not valid yet, or a clock is wrong: replace the file, including the CA certificates in it"
	}
	return "the authority of --tls-cert must be in the peer's --tls-client-ca"
}

// refusedByAlert reports whether err is a TLS alert from the peer.
func refusedByAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error"
}

// checkCertificate tells nodes from clients, which have certificates of the same authority:
// a node's certificate is for its host in the list of peers.
func (m *Mesh) checkCertificate(from dialer, nc net.Conn) error {
	if m.cfg.Host == nil {
		return nil
	}
	host, ok := m.cfg.Host(from.id)
	if !ok {
		if len(from.secret) > 0 {
			return nil // it has proved that it has the secret
		}
		return fmt.Errorf("node %d is not in the list of node %d, and there is no cluster secret: add it to the lists of the other nodes first", from.id, m.cfg.Self)
	}
	over, ok := nc.(*tls.Conn)
	if !ok || len(over.ConnectionState().PeerCertificates) == 0 {
		return errors.New("the dialer has no certificate: give all nodes --tls-cert")
	}
	if err := over.ConnectionState().PeerCertificates[0].VerifyHostname(host); err != nil {
		return fmt.Errorf("the certificate doesn't match the claimed node: that of node %d must be for %s: %w", from.id, host, err)
	}
	return nil
}
