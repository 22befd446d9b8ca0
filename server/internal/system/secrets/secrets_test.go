package secrets

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"
	"time"
)

func TestSame(t *testing.T) {
	for _, tt := range []struct {
		want, got string
		same      bool
	}{
		{"sesame", "sesame", true}, {"sesame", "sesam", false}, {"sesame", "sesamee", false},
		{"sesame", "Sesame", false}, {"sesame", "", false}, {"", "", true},
	} {
		if NewSet([]byte(tt.want)).Has([]byte(tt.got)) != tt.same {
			t.Errorf("%q and %q: want %t", tt.want, tt.got, tt.same)
		}
	}
}

func TestAny(t *testing.T) {
	set := NewSet([]byte("new"), []byte("old"))
	for got, want := range map[string]bool{"new": true, "old": true, "newold": false, "": false, "other": false} {
		if set.Has([]byte(got)) != want {
			t.Errorf("%q: want %t", got, want)
		}
	}
	if NewSet().Has(nil) || (*Set)(nil).Has(nil) {
		t.Error("nothing is one of nothing")
	}
}

func TestSource(t *testing.T) {
	for ip, want := range map[string]string{
		"192.0.2.7": "192.0.2.7", "::ffff:192.0.2.7": "192.0.2.7",
		"2001:db8:1:2:3:4:5:6": "2001:db8:1:2::", "2001:db8:1:2::9": "2001:db8:1:2::", "fe80::1%eth0": "fe80::",
	} {
		if got := Source(netip.MustParseAddr(ip)).String(); got != want {
			t.Errorf("%s counts as %s, want %s", ip, got, want)
		}
	}
}

func TestWrong(t *testing.T) {
	w := Wrong{Max: 3}
	a, b := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	now := time.Now()
	add := func(secret string, at time.Duration, wantBarred, wantBegins bool) {
		t.Helper()
		if barred, begins := w.Add(a, []byte(secret), now.Add(at)); barred != wantBarred || begins != wantBegins {
			t.Errorf("%q after %v: barred %t, begins %t", secret, at, barred, begins)
		}
	}
	for i := range 100 { // a service with an old secret
		add("old", time.Duration(i)*time.Millisecond, false, false)
	}
	add("older", time.Second, false, false)
	add("guess", 2*time.Second, true, true)
	add("old", 3*time.Second, true, false)
	add("another", 4*time.Second, true, false)
	if got := w.Barred(now.Add(CountedFor - 1)); !slices.Equal(got, []netip.Addr{a}) {
		t.Errorf("barred: %v", got)
	}
	if got := w.Barred(now.Add(CountedFor)); len(got) > 0 {
		t.Errorf("barred after a minute: %v", got)
	}
	if barred, _ := w.Add(b, []byte("guess"), now); barred {
		t.Error("another address is barred")
	}
	add("old", CountedFor, false, false) // the count begins again

	var any Wrong
	for i := range 10 {
		if barred, begins := any.Add(a, []byte{byte(i)}, now); barred || begins {
			t.Fatal("an address is barred without a limit")
		}
	}
	if got := any.Barred(now); len(got) > 0 {
		t.Errorf("barred without a limit: %v", got)
	}
}

// Only a limited number of addresses and secrets is remembered, and old ones are forgotten first.
func TestWrongIsBounded(t *testing.T) {
	w := Wrong{Max: 1}
	addr := func(i int) netip.Addr {
		return netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, uint32(i))))
	}
	now := time.Now()
	for i := range 3 * maxAddresses {
		if barred, _ := w.Add(addr(i), nil, now); !barred {
			t.Fatalf("address %d is not barred", i)
		}
		if len(w.by) > maxAddresses {
			t.Fatalf("%d are remembered", len(w.by))
		}
	}
	later := now.Add(2 * CountedFor)
	for i := range maxAddresses {
		w.Add(addr(1<<30+i), nil, later)
	}
	for a, e := range w.by {
		if e.since != later {
			t.Fatalf("%v is remembered, and counts no more", a)
		}
	}
	for i := range 10_000 {
		w.Add(addr(0), binary.BigEndian.AppendUint32(nil, uint32(i)), later)
	}
	if got := len(w.by[addr(0)].seen); got != maxSeen {
		t.Errorf("%d secrets of an address are remembered", got)
	}
}
