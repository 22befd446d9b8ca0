package protocol

import (
	"bytes"
	"strconv"
	"testing"
)

// eachChange calls f with every prefix of text, with every byte at each of its positions.
func eachChange(text string, f func([]byte)) {
	for length := range len(text) + 1 {
		for at := range length {
			b := []byte(text[:length])
			for c := range 256 {
				b[at] = byte(c)
				f(b)
			}
		}
	}
}

func TestPlainSeesEveryByte(t *testing.T) {
	for _, filler := range []byte{0x21, 0x7E, 0x80, 0xFF} {
		eachChange(string(bytes.Repeat([]byte{filler}, 18)), func(b []byte) {
			want := true
			for _, c := range b {
				want = want && c > 0x20 && c != 0x7F
			}
			if plain(b) != want {
				t.Fatalf("plain(%q) is not %v", b, want)
			}
		})
	}
}

func TestTokensAreReadAsByStrconv(t *testing.T) {
	for _, digits := range []string{"184467440737095516150", "99999999999999999999", "10000000000000000000"} {
		eachChange(digits, func(b []byte) {
			want, err := strconv.ParseUint(string(b), 10, 64)
			got, ok := parseToken(b)
			if ok != (err == nil && b[0] != '0') || ok && got != want {
				t.Fatalf("parseToken(%q) = %d, %v", b, got, ok)
			}
		})
	}
}
