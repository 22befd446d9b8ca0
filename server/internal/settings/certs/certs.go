// Package certs has a node's TLS settings: its certificate and the authorities that it trusts.
// They come from PEM files, which are reloaded when they change.
package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/internal/system/disk"
)

// Files names the PEM files. Cert and Key are required.
type Files struct {
	Cert, Key string // of this node, as a server and as a client of its peers

	// ClientCA has the authorities for the certificates of clients and peers. Empty: they need no
	// certificate.
	ClientCA string

	// CA has the authorities for the certificates of peers that this node dials. Empty: those in
	// ClientCA, or the system's if that is empty too.
	CA string

	// Host is the host by which peers dial this node, empty if it runs alone. The certificate must
	// be for that host.
	Host string

	// ClientHost is a host by which clients may dial this node, empty if unknown. If the
	// certificate is for another host there is only a warning, as clients may use that one.
	ClientHost string
}

// Certs has the content of the files. All methods but Reload may be called concurrently.
type Certs struct {
	files Files
	now   atomic.Pointer[loaded]
}

// loaded is the content of the files at one time. It never changes.
type loaded struct {
	leaf                *x509.Certificate
	server, admin, dial *tls.Config
	warnings            []string
	expiries            []Expiry
	clientCAs, peerCAs  []string
	clientIssuers       map[issuer]bool
}

// issuer is what stays the same when the certificate of a CA is renewed.
type issuer struct{ name, key string }

func issuerOf(c *x509.Certificate) issuer {
	return issuer{string(c.RawSubject), string(c.RawSubjectPublicKeyInfo)}
}

// Open loads the files. It returns an error for a certificate that clients or peers would refuse.
func Open(f Files) (*Certs, error) {
	c := &Certs{files: f}
	if err := c.Reload(); err != nil {
		return nil, err
	}
	return c, nil
}

// Reload loads the files again, for new connections. After an error the earlier content stays in
// use, that of all files.
func (c *Certs) Reload() error {
	l, err := c.files.load(time.Now())
	if err != nil {
		return err
	}
	c.now.Store(l)
	return nil
}

// Server returns the settings for accepted connections. They follow each Reload.
func (c *Certs) Server() *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return c.now.Load().server, nil },
	}
}

// Admin returns the settings for the admin port. Its clients need no certificate, as browsers,
// probes and scrapers have a secret. The settings follow each Reload.
func (c *Certs) Admin() *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return c.now.Load().admin, nil },
	}
}

// Dial returns the settings for one connection to a peer's host.
func (c *Certs) Dial(host string) *tls.Config {
	t := c.now.Load().dial.Clone()
	t.ServerName = host
	return t
}

// Mutual reports whether clients and peers need a certificate.
func (c *Certs) Mutual() bool { return c.files.ClientCA != "" }

// Authorities returns the CA certificates, in DER, that this node trusts for clients and for the peers that it dials.
// The system's authorities are not among them.
func (c *Certs) Authorities() (ofClients, ofPeers []string) {
	l := c.now.Load()
	return l.clientCAs, l.peerCAs
}

// HasRemovedCA reports whether a client was verified, and none of its chains has a CA that this node still trusts for
// clients. Expiry doesn't count. c may be nil.
func (c *Certs) HasRemovedCA(verified [][]*x509.Certificate) bool {
	if c == nil || len(verified) == 0 {
		return false
	}
	trusted := c.now.Load().clientIssuers
	return !slices.ContainsFunc(slices.Concat(verified...), func(cert *x509.Certificate) bool { return trusted[issuerOf(cert)] })
}

// Leaf is this node's own certificate.
func (c *Certs) Leaf() *x509.Certificate { return c.now.Load().leaf }

// Warnings are log lines about the files as of the latest Reload.
func (c *Certs) Warnings() []string { return c.now.Load().warnings }

func (f *Files) load(now time.Time) (*loaded, error) {
	cert, err := readKeyPair(f.Cert, f.Key)
	if err != nil {
		return nil, fmt.Errorf("--tls-cert %s, --tls-key %s: %w", f.Cert, f.Key, err)
	}
	l := &loaded{leaf: cert.Leaf, expiries: []Expiry{{Which: Node, Flag: "--tls-cert", File: f.Cert, At: cert.Leaf.NotAfter, NoClientsFrom: cert.Leaf.NotAfter, Lifetime: lifetimeOf(cert.Leaf)}}}
	if now.After(cert.Leaf.NotAfter) || now.Before(cert.Leaf.NotBefore) {
		return nil, fmt.Errorf("--tls-cert %s is valid from %s to %s, and now it is %s: get a new one, or set the clock", f.Cert,
			cert.Leaf.NotBefore.Format(time.RFC3339), cert.Leaf.NotAfter.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	if info, err := os.Stat(f.Key); err == nil && disk.Public(f.Key, info) {
		l.warnings = append(l.warnings, "every user of this machine can read "+f.Key+": chmod 600 it")
	}
	if w := f.doubts(cert.Leaf); w != "" {
		l.warnings = append(l.warnings, w)
	}
	var clients, ca *x509.CertPool
	if f.ClientCA != "" {
		var all []*x509.Certificate
		if clients, all, err = readPool(clientCA, f.ClientCA); err != nil {
			return nil, err
		}
		ca, l.expiries = clients, addFirstExpiry(l.expiries, clientCA, f.ClientCA, all, now)
		l.clientCAs = rawOf(all)
		l.peerCAs = l.clientCAs
		l.clientIssuers = map[issuer]bool{}
		for _, cert := range all {
			l.clientIssuers[issuerOf(cert)] = true
		}
	}
	if f.CA != "" {
		var all []*x509.Certificate
		if ca, all, err = readPool("--tls-ca", f.CA); err != nil {
			return nil, err
		}
		l.expiries = addFirstExpiry(l.expiries, "--tls-ca", f.CA, all, now)
		l.peerCAs = rawOf(all)
	}
	l.expiries = addChainExpiry(l.expiries, f.Cert, cert.Leaf, neededIssuers(&cert, ca, now))
	if f.Host != "" {
		if err := f.checkPeers(&cert, clients, ca); err != nil {
			return nil, err
		}
	}

	l.server = &tls.Config{
		MinVersion:   tls.VersionTLS12,
		Certificates: []tls.Certificate{cert},
		// Connections last long, so resuming sessions would save little. And it would let clients
		// of an authority in that was removed meanwhile.
		SessionTicketsDisabled: true,
		// One write is one record, so it is known which answers the kernel has.
		DynamicRecordSizingDisabled: true,
	}
	l.admin = &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{cert}, NextProtos: []string{"h2", "http/1.1"}}
	if clients != nil {
		l.server.ClientAuth, l.server.ClientCAs = tls.RequireAndVerifyClientCert, clients
	}
	l.dial = &tls.Config{
		MinVersion:                  tls.VersionTLS12,
		RootCAs:                     ca,
		DynamicRecordSizingDisabled: true,
		// This also sends the certificate to a peer that asks for other authorities: the peer
		// answers what is wrong with it.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil },
	}
	return l, nil
}

func rawOf(all []*x509.Certificate) (raw []string) {
	for _, cert := range all {
		raw = append(raw, string(cert.Raw))
	}
	return raw
}

// doubts returns a warning if most clients will refuse the certificate.
func (f *Files) doubts(leaf *x509.Certificate) string {
	names := len(leaf.DNSNames) + len(leaf.IPAddresses)
	serves := len(leaf.ExtKeyUsage) == 0 && len(leaf.UnknownExtKeyUsage) == 0 ||
		slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth) || slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageAny)
	switch {
	case names == 0:
		return fmt.Sprintf("--tls-cert %s is for no host: clients refuse a certificate without subject alternative names, and ignore its common name", f.Cert)
	case !serves:
		return fmt.Sprintf("--tls-cert %s is not valid for servers, so clients refuse it: its extended key usage must include serverAuth, or be left out", f.Cert)
	case f.ClientHost != "" && leaf.VerifyHostname(f.ClientHost) != nil:
		return fmt.Sprintf("--tls-cert %s is not for %s, so clients that dial this host refuse it: it is for %s", f.Cert, f.ClientHost, hosts(leaf))
	}
	return ""
}

// hosts lists the hosts that a certificate is for.
func hosts(leaf *x509.Certificate) string {
	names := slices.Clone(leaf.DNSNames)
	for _, ip := range leaf.IPAddresses {
		names = append(names, ip.String())
	}
	return strings.Join(names, ", ")
}

// checkPeers verifies this node's certificate as its peers will, which have the same authorities.
// Without that, a mistake would show at a failover.
func (f *Files) checkPeers(cert *tls.Certificate, clientCA, ca *x509.CertPool) error {
	opts := x509.VerifyOptions{Roots: ca, Intermediates: x509.NewCertPool()}
	for _, c := range sentIssuers(cert) {
		opts.Intermediates.AddCert(c)
	}
	if err := cert.Leaf.VerifyHostname(f.Host); err != nil {
		return fmt.Errorf("--tls-cert %s: the peers dial this node as %s, and would refuse this certificate: %w; add the host to its subject alternative names", f.Cert, f.Host, err)
	}
	opts.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	if _, err := cert.Leaf.Verify(opts); err != nil {
		invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
		if ok && invalid.Reason == x509.Expired {
			return fmt.Errorf("--tls-cert %s: peers that dial this node would refuse this certificate because of its CA %q: %w; renew the CA's certificate, or set the clock", f.Cert, invalid.Cert.Subject, err)
		}
		return fmt.Errorf("--tls-cert %s: peers that dial this node would refuse this certificate: %w; add its authority to --tls-ca, or to --tls-client-ca if --tls-ca is not set", f.Cert, err)
	}
	if clientCA == nil {
		return nil
	}
	opts.Roots, opts.KeyUsages = clientCA, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if _, err := cert.Leaf.Verify(opts); err != nil {
		return fmt.Errorf("--tls-cert %s: peers that this node dials would refuse this certificate: %w; it must be valid for servers and clients, and its authority must be in --tls-client-ca", f.Cert, err)
	}
	return nil
}
