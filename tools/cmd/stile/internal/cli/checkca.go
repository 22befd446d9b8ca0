package cli

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"os"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/lazy"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

// blockBegins matches the first line of a PEM block, unless that block is commented out.
var blockBegins = lazy.Regexp(`(?m)^[^#\n]*-----BEGIN`)

// warnOfDamagedCA names the blocks of --tls-ca that clients skip. Locks work without such a CA until the nodes get
// certificates from it.
func (a *app) warnOfDamagedCA() {
	if a.TLSCA == "" || isPipe(a.TLSCA) {
		return
	}
	text, err := os.ReadFile(a.TLSCA)
	if err != nil {
		a.warn("warning: --tls-ca can't be read again: %v", err)
		return
	}
	for _, number := range damagedBlocks(text) {
		a.warn("warning: --tls-ca %s: block %d is damaged, and is ignored: restore or remove it", shown.Text(a.TLSCA), number)
	}
}

// damagedBlocks returns the numbers of the blocks that can't be read, counted from 1.
func damagedBlocks(text []byte) (numbers []int) {
	text = bytes.TrimPrefix(text, []byte("\ufeff"))
	begins := blockBegins().FindAllIndex(text, -1)
	for i, begin := range begins {
		end := len(text)
		if i+1 < len(begins) {
			end = begins[i+1][0]
		}
		if !isIntact(text[begin[0]:end]) {
			numbers = append(numbers, i+1)
		}
	}
	return numbers
}

func isIntact(text []byte) bool {
	block, _ := pem.Decode(text)
	if block == nil || block.Type != "CERTIFICATE" {
		return block != nil
	}
	_, err := x509.ParseCertificate(block.Bytes)
	return err == nil
}
