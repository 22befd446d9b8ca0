package certs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"

	"github.com/stile-lock/stile/server/internal/settings/userfile"
)

const wantPEM = "PEM, saved as UTF-8 with LF or CRLF line ends, with each -----BEGIN at the start of a line"

// blockBegins matches the first line of a block, unless that block is commented out.
var blockBegins = regexp.MustCompile(`(?m)^[^#\n]*-----BEGIN`)

// readPEM returns the text of a file, and its blocks. Package pem skips a damaged block, so the blocks are
// counted: a reload of a half-written file would otherwise drop a CA, or a part of a chain, without a word.
func readPEM(name string) (text []byte, blocks []*pem.Block, err error) {
	text, err = userfile.Read(name)
	if err != nil {
		return nil, nil, err
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks = append(blocks, block)
	}
	begun := len(blockBegins.FindAllIndex(text, -1))
	switch {
	case len(blocks) == 0:
		return nil, nil, fmt.Errorf("%s has no certificate or key: want %s", name, wantPEM)
	case len(blocks) < begun:
		return nil, nil, fmt.Errorf("%s: %d of its %d PEM blocks can't be read: restore a block that is cut off, and put each -----BEGIN at the start of a line, without a byte order mark", name, begun-len(blocks), begun)
	}
	return text, blocks, nil
}

// readKeyPair is tls.LoadX509KeyPair for files as readPEM reads them.
func readKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, _, certErr := readPEM(certFile)
	key, _, keyErr := readPEM(keyFile)
	err := cmp.Or(certErr, keyErr)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// readPool reads all certificates of a file. One that can't be read is an error, as its clients
// would be refused later. A pool does not tell its certificates, which the checks of expiry need.
func readPool(flag, name string) (pool *x509.CertPool, all []*x509.Certificate, err error) {
	_, blocks, err := readPEM(name)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", flag, err)
	}
	pool = x509.NewCertPool()
	for i, block := range blocks {
		cert, err := x509.ParseCertificate(block.Bytes)
		if block.Type != "CERTIFICATE" {
			err = errors.New("it is a " + block.Type)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("%s %s: block %d is not a certificate: %w", flag, name, i+1, err)
		}
		pool.AddCert(cert)
		all = append(all, cert)
	}
	return pool, all, nil
}
