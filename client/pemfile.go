package client

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
)

// pemFileTop is far more than a bundle of all public authorities has.
const pemFileTop = 4 << 20

const wantPEM = "PEM, saved as UTF-8 with LF or CRLF line ends, with each -----BEGIN at the start of a line"

// ReadCAFile returns the authorities in a PEM file, which may begin with a byte order mark.
// The errors begin with the file's name.
func ReadCAFile(name string) (*x509.CertPool, error) {
	text, err := readPEM(name)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	hasCertificate := pool.AppendCertsFromPEM(text)
	if !hasCertificate {
		return nil, fmt.Errorf("%s: the file contains no certificate: want BEGIN CERTIFICATE in %s", shownPath(name), wantPEM)
	}
	return pool, nil
}

// ReadKeyPair is [tls.LoadX509KeyPair] for files that may begin with a byte order mark.
func ReadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, certErr := readPEM(certFile)
	key, keyErr := readPEM(keyFile)
	err := cmp.Or(certErr, keyErr)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("%w: want a certificate and its key in %s", err, wantPEM)
	}
	return pair, nil
}

func readPEM(name string) ([]byte, error) {
	raw, err := readUpTo(name, pemFileTop+1)
	if err != nil {
		return nil, err
	}
	if len(raw) > pemFileTop {
		return nil, fmt.Errorf("%s has more than %d MiB: give the right file", shownPath(name), pemFileTop>>20)
	}
	return textOf(raw), nil
}
