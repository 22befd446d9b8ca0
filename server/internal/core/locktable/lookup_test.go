package locktable

import (
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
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
		s.Acquire(0, &Acquire{Session: Session(i + 1), Key: key, Nonce: MakeNonce([]byte(name)), Share: share, Value: "of " + name}, Refusals{})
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
	if !s.Ended([]byte("unused"), 1) {
		t.Error("the grant of an unused key has not ended")
	}
	// A standby may not have the token 3 yet.
	for token, want := range map[uint64]bool{1: true, 2: false, 3: false} {
		if got := s.Ended(key, token); got != want {
			t.Errorf("the grant %d has ended: %t", token, got)
		}
	}
}

func TestWhatIsKnownOfANonce(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1, Nonce: named("holds")})
	x.ask(Acquire{Session: 2, Nonce: named("waits")})
	x.Cancel(x.at(), keyK, named("spent"))
	for _, nonce := range []string{"holds", "waits", "spent", "unknown"} {
		wantEqual(t, nonce+" is known", x.Knows(keyK, named(nonce)), nonce != "unknown")
		wantEqual(t, nonce+" is granted", x.Granted(keyK, named(nonce)), nonce == "holds")
	}
}

func TestWhoIsInTheWay(t *testing.T) {
	x := newTable(t)
	wantInTheWay := func(token uint64, want protocol.Holding) {
		t.Helper()
		gotToken, got := x.InTheWay(keyK)
		wantEqual(t, "the token", gotToken, token)
		wantEqual(t, "the holding", got, want)
	}
	wantInTheWay(0, protocol.Holding{})
	x.pass(time.Hour)
	x.take(Acquire{Session: 1, Owner: ann, Share: 2})
	x.take(Acquire{Session: 2, Share: 2})
	x.ask(Acquire{Session: 3, Nonce: named("n")})
	x.Drop(x.at(), 3)
	x.pass(500*ms + ms/2)
	wantInTheWay(1, protocol.Holding{HeldFor: 500 * ms, Waiting: 1, By: "ann"})
	x.Release(x.at(), keyK, 1)
	wantInTheWay(2, protocol.Holding{HeldFor: 500 * ms, Waiting: 1})
	x.Release(x.at(), keyK, 2)
	wantInTheWay(0, protocol.Holding{}) // the detached waiter is still there
}
