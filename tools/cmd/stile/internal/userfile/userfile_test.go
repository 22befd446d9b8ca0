package userfile

import (
	"bytes"
	"testing"
)

func FuzzMalformed(f *testing.F) {
	f.Add([]byte("-----BEGIN A-----\nAAAA\n-----END A-----\n -----BEGIN"))
	f.Fuzz(func(t *testing.T, text []byte) {
		if n := Malformed(text); n < 0 || n > bytes.Count(text, []byte("-----BEGIN")) {
			t.Errorf("block %d", n)
		}
	})
}
