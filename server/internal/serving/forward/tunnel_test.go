package forward

import (
	"bufio"
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/peers/transport"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

type role struct {
	Node
	active bool
}

func (r role) Serving() (bool, string) { return r.active, "" }

func server(secret string, active bool) *Server {
	return New(Config{Node: role{active: active}, Secret: secrets.NewSet(bytes.Fields([]byte(secret))...), Log: slog.New(slog.DiscardHandler)})
}

func connected(t *testing.T) (near, far net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	near, err = net.Dial("tcp", l.Addr().String())
	if err == nil {
		far, err = l.Accept()
	}
	err = errors.Join(err, l.Close())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = errors.Join(near.Close(), far.Close()) })
	return near, far
}

func TestHandshake(t *testing.T) {
	for name, test := range map[string]struct {
		acceptor           *Server
		purpose            purpose
		stranger           bool
		ofDialer, accepted error
	}{
		"at the active node":      {server("ours", true), forClient, false, nil, nil},
		"the second secret":       {server("new ours", true), forClient, false, nil, nil},
		"at a standby":            {server("ours", false), forClient, false, errNotActive, errNotActive},
		"without an admin server": {server("ours", true), forAdmin, false, errNoAdmin, errNoAdmin},
		"another secret":          {server("theirs", true), forClient, false, io.EOF, errUnproved},
		"a client's certificate":  {server("ours", true), forClient, true, io.EOF, errUnproved},
	} {
		t.Run(name, func(t *testing.T) {
			near, far := connected(t)
			dialed := make(chan error)
			go func() {
				dialed <- server("ours", false).dialHandshake(near, []byte("ours"), test.purpose, netip.MustParseAddrPort("[fe80::1%a b]:7"))
			}()
			line, err := bufio.NewReader(far).ReadBytes('\n')
			if err != nil || !transport.IsFirstLine(line) {
				t.Fatalf("a node would take %q for a client's line: %v", line, err)
			}
			_, caller, err := test.acceptor.acceptHandshake(far, line, test.stranger)
			if !errors.Is(err, test.accepted) || caller.String() != "[fe80::1]:7" {
				t.Errorf("the acceptor has %v, %v", caller, err)
			}
			_ = far.Close()
			err = <-dialed
			if !errors.Is(err, test.ofDialer) {
				t.Errorf("the dialer has %v", err)
			}
		})
	}
}

// Another process at a node's address must not get a client's bytes.
func TestTheAcceptorNeedsTheSecretToo(t *testing.T) {
	near, far := connected(t)
	_, err := far.Write(append([]byte{version}, make([]byte, 100)...))
	if err == nil {
		err = server("ours", false).dialHandshake(near, []byte("ours"), forClient, netip.MustParseAddrPort("192.0.2.1:7"))
	}
	if !errors.Is(err, errUnproved) {
		t.Errorf("got %v", err)
	}
}

func TestSeal(t *testing.T) {
	sealed := server("ours", false).Seal("sesame")
	secret, err := server("ours", true).Unseal(sealed)
	if secret != "sesame" || err != nil || strings.Contains(sealed, hex.EncodeToString([]byte("sesame"))) {
		t.Errorf("%s is unsealed as %q, %v", sealed, secret, err)
	}
	_, err = server("theirs", true).Unseal(sealed)
	if err == nil {
		t.Error("another cluster can read the secret")
	}
}

func TestOneCommonSecretUnseals(t *testing.T) {
	for _, pair := range [][2]string{{"new old", "old"}, {"old", "new old"}} {
		secret, err := server(pair[1], true).Unseal(server(pair[0], false).Seal("sesame"))
		if secret != "sesame" || err != nil {
			t.Errorf("%q: got %q, %v", pair, secret, err)
		}
	}
}

// dialsTo is a node whose dials reach a server.
type dialsTo struct {
	Node
	t        *testing.T
	acceptor *Server
}

func (d dialsTo) Dial(context.Context, string) (net.Conn, error) {
	near, far := connected(d.t)
	go func() {
		line, _ := bufio.NewReader(far).ReadBytes('\n')
		d.acceptor.Accept(far, line, false)
	}()
	return near, nil
}

func TestADialTriesTheSecondSecret(t *testing.T) {
	dialer := server("new old", false)
	dialer.cfg.Node = dialsTo{t: t, acceptor: server("old", true)}
	_, err := dialer.dial(t.Context(), "peer", forClient, netip.MustParseAddrPort("192.0.2.1:7"))
	if err != nil {
		t.Error(err)
	}
}

func FuzzParseLine(f *testing.F) {
	f.Add("N 128 tunnel 1 direct-client 192.0.2.1:7 192.0.2.2:8 nonce\n")
	f.Add("N 128 tunnel 1 admin [::1]:7 - nonce\nmore")
	f.Add("N 128 tunnel 1 peer 192.0.2.1:7 - nonce\n")
	f.Fuzz(func(t *testing.T, line string) {
		p, caller, err := parseLine([]byte(line), "")
		sound := caller.IsValid() && (p == forClient || p == forDirectClient || p == forAdmin) && strings.HasSuffix(line, "\n")
		if err == nil && !sound {
			t.Errorf("%q is taken for %q from %v", line, p, caller)
		}
	})
}

// A proxy between two nodes may turn the reset of a dying standby into an orderly close.
func TestNoNodeVouchesThroughAProxy(t *testing.T) {
	for from, want := range map[string]purpose{"192.0.2.2:8": forDirectClient, "192.0.2.2:9": forClient} {
		got, _, err := parseLine([]byte("N 128 tunnel 1 direct-client 192.0.2.1:7 192.0.2.2:8 nonce\n"), from)
		if got != want || err != nil {
			t.Errorf("from %s: %q, %v", from, got, err)
		}
	}
}
