package userfile

import (
	"bytes"
	"testing"

	"github.com/stile-lock/stile/protocol"
)

func FuzzSecrets(f *testing.F) {
	for _, seed := range []string{"", "one\r\n\n two \n", "\xef\xbb\xbfone", "a\nb\nc"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		set, err := Secrets(raw, 2)
		if (err == nil) != (len(set) == 1 || len(set) == 2) {
			t.Fatalf("%q, %v", set, err)
		}
		for _, secret := range set {
			if !protocol.ValidSecret(secret) || !bytes.Contains(raw, secret) {
				t.Errorf("secret %q", secret)
			}
		}
	})
}
