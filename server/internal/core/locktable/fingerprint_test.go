package locktable

import (
	"fmt"
	"strings"
	"testing"
)

// Snapshots contain fingerprints, so other nodes and later releases must compute the same. The hash
// has other code for each range of lengths. These values are those of aa8c2a8.
func TestFingerprintsOfVersion1(t *testing.T) {
	for length, want := range map[int]string{
		1:   "a921e370eadca7cd8b200cc533c16972 a921e370000000000000000000000007 8f26518a1777b9ba",
		5:   "2fc0b192d6ede94ece6e6c525bfc2aab 2fc0b192000000000000000000000007 f04ad172f34f9988",
		12:  "cb03781ffe1be91da104bff34da330e5 cb03781f000000000000000000000007 aee33f65c18ee1ee",
		40:  "44acf4414761454eeb18bf8e35d958b5 44acf441000000000000000000000007 1a8c046d58c58138",
		200: "0cfc752ba6380def9f4ba7616048af0a 0cfc752b000000000000000000000007 72840478fe6074ff",
		255: "4ba1b33eea9482b8664e7e249f145f52 4ba1b33e000000000000000000000007 1800f201881b336",
	} {
		key, nonce := []byte(strings.Repeat("k", length)), MakeNonce([]byte("n"))
		got := fmt.Sprintf("%x %x %x", encodeFingerprint(fingerprintOf(key, &nonce)), encodeFingerprint(tokenFingerprint(key, 7)), HashKey(key))
		if got != want {
			t.Errorf("a key of %d bytes: got %q, want %q", length, got, want)
		}
	}
}
