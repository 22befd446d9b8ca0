package client

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"regexp"
	"strings"
)

// The rules for PEM files are those of stiled's package userfile.

// pemFileTop is far more than a bundle of all public authorities has.
const pemFileTop = 4 << 20

// ReadCAFile returns the authorities in a PEM file. malformed is the number of the first block
// that was skipped, from 1, or 0: worth a warning. The errors begin with the file's name.
func ReadCAFile(name string) (pool *x509.CertPool, malformed int, err error) {
	text, err := readPEM(name)
	if err != nil {
		return nil, 0, err
	}
	if pool = x509.NewCertPool(); !pool.AppendCertsFromPEM(text) {
		return nil, 0, fmt.Errorf("%s: the file contains no certificate: want PEM, with BEGIN CERTIFICATE", name)
	}
	return pool, firstMalformed(text), nil
}

// ReadKeyPair is [tls.LoadX509KeyPair] that also takes byte order marks, CR as a line end, and
// files that were joined without a line end, as the servers do.
func ReadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, certErr := readPEM(certFile)
	key, keyErr := readPEM(keyFile)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// readPEM removes what makes package pem skip a block without an error.
func readPEM(name string) ([]byte, error) {
	raw, err := readUpTo(name, pemFileTop+1)
	switch {
	case err != nil:
		return nil, err
	case len(raw) > pemFileTop:
		return nil, fmt.Errorf("%s has more than %d MiB: give the right file", name, pemFileTop>>20)
	case isUTF16(raw):
		return nil, fmt.Errorf("%s is UTF-16: save it as UTF-8", name)
	}
	text := strings.NewReplacer("\xef\xbb\xbf", "", "\r\n", "\n", "\r", "\n").Replace(string(raw))
	return []byte(strings.ReplaceAll(text, "----------BEGIN ", "-----\n-----BEGIN ")), nil
}

func isUTF16(raw []byte) bool {
	return (bytes.HasPrefix(raw, []byte("\xff\xfe")) || bytes.HasPrefix(raw, []byte("\xfe\xff"))) && bytes.IndexByte(raw, 0) >= 0
}

// firstMalformed returns the number of the first block that package pem would skip, from 1; 0 for none.
func firstMalformed(text []byte) int {
	begins := append(regexp.MustCompile(`(?m)^[ \t]*-----BEGIN`).FindAllIndex(text, -1), []int{len(text)})
	for i := range len(begins) - 1 {
		if block, _ := pem.Decode(text[begins[i][0]:begins[i+1][0]]); block == nil {
			return i + 1
		}
	}
	return 0
}
