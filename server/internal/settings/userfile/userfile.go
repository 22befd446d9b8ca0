// Package userfile reads the files that operators write: settings, secrets and certificates. The Go
// client has the same rules, in secretfile.go and pemfile.go.
package userfile

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/stile-lock/stile/protocol"
)

const byteOrderMark = "\xef\xbb\xbf"

func isUTF16(raw []byte) bool {
	return (bytes.HasPrefix(raw, []byte("\xff\xfe")) || bytes.HasPrefix(raw, []byte("\xfe\xff"))) && bytes.IndexByte(raw, 0) >= 0
}

// Secrets returns the secrets of a file, one for each line that is not blank. Its errors don't
// quote the text.
func Secrets(raw []byte, most int) (set [][]byte, err error) {
	if isUTF16(raw) {
		return nil, errors.New("it begins with a byte order mark, and is UTF-16: save it as UTF-8 without one")
	}
	for i, line := range bytes.Split(raw, []byte("\n")) {
		switch line = bytes.Trim(line, " \t\r"); {
		case len(line) == 0:
			continue
		case bytes.HasPrefix(line, []byte(byteOrderMark)):
			// Programs that read the same file would send the mark as part of the secret.
			return nil, fmt.Errorf("line %d begins with a byte order mark, which would become part of the secret: save it as UTF-8 without one", i+1)
		case len(line) > protocol.MaxSecret:
			return nil, fmt.Errorf("line %d has %d bytes", i+1, len(line))
		case !protocol.ValidSecret(line):
			return nil, fmt.Errorf("line %d has a space or a control character in it", i+1)
		}
		set = append(set, line)
	}
	switch {
	case len(set) == 0:
		return nil, errors.New("it is empty")
	case len(set) > most:
		return nil, fmt.Errorf("it has %d lines", len(set))
	}
	return set, nil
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

// ExplainYAML adds to the error about a YAML file what the parser does not say: the first line that
// is indented with a tab, has a no-break space, or was copied along from Markdown.
func ExplainYAML(raw []byte, err error) error {
	for i, line := range strings.Split(string(raw), "\n") {
		line, _, _ = strings.Cut(line, " #")
		text := strings.TrimLeft(line, " \t\r")
		switch {
		case text == "" || text[0] == '#':
		case strings.Contains(line[:len(line)-len(text)], "\t"):
			return fmt.Errorf("%w; line %d is indented with a tab, which YAML does not allow: use spaces", err, i+1)
		case strings.HasPrefix(text, "```"):
			return fmt.Errorf("%w; line %d is the fence of a code block in Markdown: remove it", err, i+1)
		case strings.Contains(text, "\u00a0"):
			return fmt.Errorf("%w; line %d has a no-break space, which YAML does not take for a space", err, i+1)
		}
	}
	return err
}
