package config

import (
	"cmp"
	"crypto/x509"
	"errors"
	"net"
	"net/netip"

	"github.com/stile-lock/stile/server/internal/settings/certs"
)

// checkTLS refuses TLS settings that have no effect without others.
func (c *Config) checkTLS() error {
	switch {
	case c.TLSCert != "" && c.TLSKey == "":
		return errors.New("--tls-cert needs --tls-key: the file with its private key")
	case c.TLSKey != "" && c.TLSCert == "":
		return errors.New("--tls-key needs --tls-cert: the file with its certificate")
	case c.TLSClientCA != "" && c.TLSCert == "":
		return errors.New("--tls-client-ca needs --tls-cert and --tls-key: without them the node does not use TLS, and clients can't present a certificate")
	case c.TLSCA != "" && c.TLSCert == "":
		return errors.New("--tls-ca needs --tls-cert and --tls-key: nodes use TLS between each other only if each has a certificate")
	}
	return nil
}

// openTLS reads the TLS files. It needs Self and PeerList.
func (c *Config) openTLS() (err error) {
	if c.TLSCert == "" {
		return nil
	}
	files := certs.Files{Cert: c.TLSCert, Key: c.TLSKey, ClientCA: c.TLSClientCA, CA: c.TLSCA}
	if len(c.PeerList) > 1 {
		if files.Host, _, err = net.SplitHostPort(c.PeerList[c.Self].Addr); err != nil {
			return err
		}
	} else {
		files.ClientHost = c.clientHost()
	}
	if c.TLS, err = certs.Open(files); err != nil {
		if errors.As(err, new(x509.HostnameError)) {
			return err
		}
		return Temporary{err} // it may be not valid yet, or another program may be writing it
	}
	c.Warnings = append(c.Warnings, c.TLS.Warnings()...)
	return nil
}

// clientHost returns the host by which clients know a node without peers, empty if the
// settings don't have it.
func (c *Config) clientHost() string {
	host, _, err := net.SplitHostPort(cmp.Or(c.Advertise, c.Listen))
	if err != nil {
		return ""
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.IsUnspecified() {
		return ""
	}
	return host
}
