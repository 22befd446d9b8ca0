package transport

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The addresses of a network in memory.
var (
	peerIP     = netip.MustParseAddr("192.0.2.2")
	otherIP    = netip.MustParseAddr("192.0.2.3") // of another node
	refusingIP = netip.MustParseAddr("192.0.2.4")
	silentIP   = netip.MustParseAddr("192.0.2.5")
)

// namedPeer is a node that dials node 2 by the name peer:1.
type namedPeer struct {
	*Mesh
	events  chan Event
	reached netip.Addr // as last reported
}

// dialByName returns a node whose lookups take a time, and fail if they have no addresses.
func dialByName(t *testing.T, last netip.Addr, takes time.Duration, resolved ...netip.Addr) *namedPeer {
	n := &namedPeer{events: make(chan Event, 10)}
	mesh := func(id uint8, event func(Event)) *Mesh {
		m := New(Config{
			Self: id, Incarnation: uint64(id), Next: noData, HandshakeTimeout: time.Second, Hello: func() []byte { return nil },
			LastAddresses: map[string]netip.Addr{"peer:1": last}, Reached: func(_ string, at netip.Addr) { n.reached = at },
			Log: slog.New(slog.DiscardHandler),
		}, event)
		t.Cleanup(m.Close)
		return m
	}
	listening := map[netip.Addr]*Mesh{peerIP: mesh(2, func(Event) {}), otherIP: mesh(3, func(Event) {})}
	n.Mesh = mesh(1, func(e Event) { n.events <- e })
	n.lookUp = func(ctx context.Context, _, _ string) ([]netip.Addr, error) {
		select {
		case <-time.After(takes):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if len(resolved) == 0 {
			return nil, errors.New("no such host")
		}
		return resolved, nil
	}
	n.dial = func(ctx context.Context, addr string) (net.Conn, error) {
		ip := netip.MustParseAddrPort(addr).Addr()
		switch ip {
		case refusingIP:
			return nil, errConnRefused
		case silentIP:
			<-ctx.Done()
			return nil, ctx.Err()
		}
		ours, theirs := net.Pipe()
		listening[ip].Accept(theirs, nil)
		return ours, nil
	}
	return n
}

func (n *namedPeer) dialOnce() Event {
	n.Dial(2, "peer:1")
	return <-n.events
}

func TestAPeerIsFoundByItsName(t *testing.T) {
	for name, c := range map[string]struct {
		last     netip.Addr
		takes    time.Duration
		resolved []netip.Addr
		within   time.Duration
	}{
		"the lookup takes longer than a dial":      {takes: 4500 * time.Millisecond, resolved: []netip.Addr{peerIP}, within: 4500 * time.Millisecond},
		"the lookup fails":                         {last: peerIP},
		"the lookup hangs":                         {last: peerIP, takes: time.Hour, within: 200 * time.Millisecond},
		"the peer has moved":                       {last: otherIP, resolved: []netip.Addr{peerIP}},
		"the peer has moved, and lookups are slow": {last: refusingIP, takes: 3 * time.Second, resolved: []netip.Addr{peerIP}, within: 3200 * time.Millisecond},
		"the first address refuses":                {resolved: []netip.Addr{refusingIP, peerIP}},
		"the first address is silent":              {resolved: []netip.Addr{silentIP, peerIP}, within: 500 * time.Millisecond},
		"the second address worked last":           {last: peerIP, resolved: []netip.Addr{silentIP, peerIP}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, began := dialByName(t, c.last, c.takes, c.resolved...), time.Now()
				for e := n.dialOnce(); e.Kind != OutUp; e = n.dialOnce() {
					if e.Refused || e.Incompatible || time.Since(began) >= c.within {
						t.Fatalf("after %v: %+v", time.Since(began), e)
					}
				}
				if time.Since(began) > c.within {
					t.Errorf("it took %v, want %v at most", time.Since(began), c.within)
				}
				if c.last != peerIP && n.reached != peerIP {
					t.Errorf("the address to remember is %v, want %v", n.reached, peerIP)
				}
			})
		})
	}
}

// A node ends if it is rejected at its start, and takes a refusal for the end of the peer's process.
func TestALastAddressProvesNothing(t *testing.T) {
	for _, last := range []netip.Addr{refusingIP, otherIP} {
		synctest.Test(t, func(t *testing.T) {
			e := dialByName(t, last, 0).dialOnce()
			if e.Kind != DialFailed || e.Refused || e.Incompatible || errors.As(e.Err, new(*RejectedError)) {
				t.Fatalf("at %v: %+v", last, e)
			}
			if !strings.Contains(e.Err.Error(), "no such host; at its last address, "+last.String()) {
				t.Errorf("the error is %q", e.Err)
			}
		})
	}
}

func TestANameRefusesOnlyIfNoAddressIsSilent(t *testing.T) {
	for second, want := range map[netip.Addr]bool{refusingIP: true, silentIP: false} {
		synctest.Test(t, func(t *testing.T) {
			e := dialByName(t, netip.Addr{}, 0, refusingIP, second).dialOnce()
			if e.Kind != DialFailed || e.Refused != want {
				t.Errorf("with %v: %+v", second, e)
			}
		})
	}
}
