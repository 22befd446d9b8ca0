package client

import (
	"crypto/sha256"
	"fmt"

	"github.com/stile-lock/stile/protocol"
)

// KeyOf maps any text to a key: "orders/Acme Ltd" becomes "orders/Acme%20Ltd". A
// text that is empty or too long ends in its SHA-256. Different texts get different
// keys, and the clients of all languages make the same key of a text, so they exclude each other.
func KeyOf(text string) string {
	var key []byte
	for i := 0; i < len(text) && len(key) <= protocol.MaxKey; i++ {
		if b := text[i]; b > ' ' && b < 0x7F && b != '%' && b != '?' {
			key = append(key, b)
		} else {
			key = fmt.Appendf(key, "%%%02X", b)
		}
	}
	if len(key) > 0 && len(key) <= protocol.MaxKey {
		return string(key)
	}
	suffix := fmt.Sprintf("%%%%%X", sha256.Sum256([]byte(text)))
	return string(key[:min(len(key), protocol.MaxKey-len(suffix))]) + suffix
}
