package names

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"
)

func TestLookups(t *testing.T) {
	want := netip.MustParseAddr("127.0.1.1")
	s, err := Serve("127.0.0.1:0", map[string]netip.Addr{"node1.stile.test": want})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close() }()
	resolver := net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("udp", s.conn.LocalAddr().String())
	}}
	lookup := func(b Behaviour) ([]netip.Addr, error) {
		s.Behave(b)
		return resolver.LookupNetIP(t.Context(), "ip4", "node1.stile.test.")
	}

	const delay = 50 * time.Millisecond
	began := time.Now()
	got, err := lookup(Behaviour{Delay: delay})
	if err != nil || len(got) != 1 || got[0].Unmap() != want || time.Since(began) < delay {
		t.Errorf("a slow lookup gave %v, %v after %v", got, err, time.Since(began))
	}

	var failure *net.DNSError
	_, err = lookup(Behaviour{Fails: true})
	if !errors.As(err, &failure) || !failure.IsTemporary {
		t.Errorf("want a temporary failure, got %v", err)
	}
	_, err = lookup(Behaviour{Forgets: true})
	if !errors.As(err, &failure) || !failure.IsNotFound {
		t.Errorf("want an unknown name, got %v", err)
	}
}
