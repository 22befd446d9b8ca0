package secrets

import (
	"crypto/hmac"
	"crypto/sha256"
	"testing"
)

// Nodes of earlier releases use the empty key.
func TestNewMACIsHMAC(t *testing.T) {
	for _, secret := range []string{"", "sesame"} {
		got := NewMAC([]byte(secret)).Sum(nil)
		want := hmac.New(sha256.New, []byte(secret)).Sum(nil)
		if !hmac.Equal(got, want) {
			t.Errorf("%q: got %x, want %x", secret, got, want)
		}
	}
}
