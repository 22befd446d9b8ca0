package locktable

import (
	"slices"
	"testing"
	"time"
)

func TestLookups(t *testing.T) {
	var token uint64
	s := New(Config{
		DefaultLease: time.Minute, MaxLease: time.Hour, ReattachGrace: time.Second, RememberFinished: time.Minute, MaxFinished: 10, MaxWaitersPerKey: 10,
		NextToken: func() (uint64, bool) { token++; return token, true },
	})
	key := []byte("k")
	for i, share := range []uint16{3, 2, 0, 5} { // two holders and two waiters
		name := string(rune('a' + i))
		s.AcquireUnless(0, &Acquire{Session: Session(i + 1), Key: key, Nonce: MakeNonce([]byte(name)), Share: share, Value: "of " + name}, Refusals{})
		s.Effects()
	}
	for most, want := range map[int][]uint16{9: {3, 2, 0, 5}, 1: {3, 2, 0}} {
		if got := s.Shares(key, most); !slices.Equal(got, want) {
			t.Errorf("the shares of the first %d are %v, want %v", most, got, want)
		}
	}
	s.Release(0, key, 1)
	s.Effects()
	for nonce, want := range map[string]string{"a": "", "b": "of b", "c": "of c", "unknown": ""} {
		if value, live := s.Asked(key, MakeNonce([]byte(nonce))); value != want || live != (want != "") {
			t.Errorf("the acquire %s has the value %q, and is live: %t", nonce, value, live)
		}
	}
	// A standby may not have the token 3 yet.
	for token, want := range map[uint64]bool{1: true, 2: false, 3: false} {
		if got := s.Ended(key, token); got != want {
			t.Errorf("the grant %d has ended: %t", token, got)
		}
	}
}
