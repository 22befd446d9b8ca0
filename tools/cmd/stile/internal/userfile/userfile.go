// Package userfile reads the certificates that users give. stiled has the same rules, in its own
// package of this name.
package userfile

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
)

// maxSize is far more than a bundle of all public authorities has.
const maxSize = 4 << 20

// Read reads a file that may have no end, such as /dev/urandom.
func Read(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	raw, err := io.ReadAll(io.LimitReader(f, maxSize+1))
	if len(raw) > maxSize {
		return nil, fmt.Errorf("%s has more than %d MiB: give the right file", name, maxSize>>20)
	}
	return raw, err
}

const byteOrderMark = "\xef\xbb\xbf"

func isUTF16(raw []byte) bool {
	return (bytes.HasPrefix(raw, []byte("\xff\xfe")) || bytes.HasPrefix(raw, []byte("\xfe\xff"))) && bytes.IndexByte(raw, 0) >= 0
}

// PEM reads a PEM file, and removes what makes package pem skip a block without an error: byte
// order marks, CR as a line end, and the missing line end between two files that were joined.
func PEM(name string) ([]byte, error) {
	raw, err := Read(name)
	if isUTF16(raw) {
		return nil, fmt.Errorf("%s is UTF-16: save it as UTF-8", name)
	}
	text := strings.NewReplacer(byteOrderMark, "", "\r\n", "\n", "\r", "\n").Replace(string(raw))
	return []byte(strings.ReplaceAll(text, "----------BEGIN ", "-----\n-----BEGIN ")), err
}

var blockBegins = regexp.MustCompile(`(?m)^[ \t]*-----BEGIN`)

// Malformed returns the number of the first block that package pem would skip, from 1; 0 for none.
func Malformed(text []byte) int {
	begins := append(blockBegins.FindAllIndex(text, -1), []int{len(text)})
	for i := range len(begins) - 1 {
		if block, _ := pem.Decode(text[begins[i][0]:begins[i+1][0]]); block == nil {
			return i + 1
		}
	}
	return 0
}

// KeyPair is tls.LoadX509KeyPair for files as PEM reads them.
func KeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, certErr := PEM(certFile)
	key, keyErr := PEM(keyFile)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
