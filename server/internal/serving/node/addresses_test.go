package node

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// from is a connection from an address.
type from struct {
	net.Conn
	addr net.Addr
}

func (f from) RemoteAddr() net.Addr { return f.addr }

func addressFrom(ip string) netip.Addr {
	return addressOf(from{addr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(ip), 1))})
}

func TestAddressOf(t *testing.T) {
	for ip, want := range map[string]string{
		"192.0.2.7": "192.0.2.7", "::ffff:192.0.2.7": "192.0.2.7",
		"2001:db8:1:2:3:4:5:6": "2001:db8:1:2::", "fe80::1%eth0": "fe80::",
		"127.0.0.1": "invalid IP", "127.9.9.9": "invalid IP", "::1": "invalid IP", "::ffff:127.0.0.1": "invalid IP",
	} {
		if got := addressFrom(ip).String(); got != want {
			t.Errorf("%s counts as %s, want %s", ip, got, want)
		}
	}
	if a := addressOf(from{addr: &net.UnixAddr{}}); a.IsValid() {
		t.Error(a)
	}
}

// An address may have many clients. Those with an old secret, or an attacker who guesses, must
// not lock out those with the right secret.
func TestRightSecretAlwaysOpens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(Config{Tokens: func() (uint64, bool) { return 1, true }, Config: with(func(c *config.Config) { c.Secrets, c.MaxWrongSecrets = secrets.NewSet([]byte("s3cret")), 3 })})
		t.Cleanup(func() { n.Shutdown(t.Context()) })
		far := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 7), Port: 1}
		// ends reports whether the connection ends with the answer.
		ends := func(secret, want string) bool {
			t.Helper()
			ours, theirs := net.Pipe()
			defer ours.Close()
			n.open(theirs, <-n.slots.free, addressOf(from{addr: far}), direct)
			go ours.Write([]byte("H 1 me " + secret + "\n"))
			r := bufio.NewReader(ours)
			if got, err := r.ReadString('\n'); err != nil || !strings.HasPrefix(got, want) {
				t.Fatalf("%s: %q, %v", secret, got, err)
			}
			ours.SetReadDeadline(time.Now().Add(time.Second))
			_, err := r.ReadByte()
			return errors.Is(err, io.EOF)
		}
		for range 50 {
			if ends("old", "E H 1 unauthorized") {
				t.Fatal("a service with an old secret counts more than once")
			}
			ends("s3cret", "H 1 ")
		}
		ends("guess1", "E H 1 unauthorized")
		if len(n.Barred()) > 0 {
			t.Error("barred too early")
		}
		if !ends("guess2", "E H 1 unauthorized") || !ends("old", "E H 1 unauthorized") {
			t.Error("the attacker can go on over the same connection")
		}
		if got := n.Barred(); len(got) != 1 || got[0].String() != "192.0.2.7" {
			t.Errorf("barred: %v", got)
		}
		if ends("s3cret", "H 1 ") {
			t.Error("the right secret ends the connection")
		}
		far.IP = net.IPv4(127, 0, 0, 1)
		for i := range 10 {
			if ends(fmt.Sprint("guess", i), "E H 1 unauthorized") {
				t.Error("this machine is barred")
			}
		}
	})
}

// A client that does not give the secret in time is disconnected, even if it sends other lines.
func TestHelloTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(Config{Tokens: func() (uint64, bool) { return 1, true }, Config: with(func(c *config.Config) { c.Secrets = secrets.NewSet([]byte("sesame")) })})
		t.Cleanup(func() { n.Shutdown(t.Context()) })
		good, bad := connectIdle(t, n), connectIdle(t, n)
		good.send("H 1 me sesame\n")
		if got, err := good.r.ReadString('\n'); err != nil || got[:4] != "H 1 " {
			t.Fatal(got, err)
		}
		begin := time.Now()
		for {
			if _, err := bad.nc.Write([]byte("P x\n")); err != nil {
				break
			}
			if _, err := bad.r.ReadString('\n'); err != nil {
				break
			}
			time.Sleep(time.Second)
		}
		if took := time.Since(begin); took < time.Minute || took > time.Minute+2*sweepEvery {
			t.Errorf("closed after %v, want a minute", took)
		}
		good.send("P x\n")
		good.want("P x")
	})
}

// A client without the right secret is logged once a minute, without anything that it sent.
func TestUnauthorizedIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		n := New(Config{
			Tokens: func() (uint64, bool) { return 1, true }, Config: with(func(c *config.Config) { c.Secrets = secrets.NewSet([]byte("s3cret")) }),
			Log: slog.New(slog.NewTextHandler(&out, nil)),
		})
		t.Cleanup(func() { n.Shutdown(t.Context()) })
		ask := func(lines ...string) {
			c := connectIdle(t, n)
			for _, line := range lines {
				c.send(line + "\n")
				if got, err := c.r.ReadString('\n'); err != nil || !strings.Contains(got, " unauthorized ") {
					t.Fatalf("%s: %q, %v", line, got, err)
				}
			}
		}
		ask("H 1 swapped guess", "H 1 swapped", "A door 0 30")
		time.Sleep(time.Minute)
		ask("A door 0 30")
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		if len(lines) != 2 || !strings.Contains(lines[0], "client refused") || !strings.Contains(lines[0], "wrong secret") || !strings.Contains(lines[0], "remote=") ||
			!strings.Contains(lines[1], "no secret") || !strings.Contains(lines[1], "not_logged_before=2") {
			t.Errorf("logged:\n%s", &out)
		}
		for _, said := range []string{"guess", "swapped", "s3cret"} {
			if strings.Contains(out.String(), said) {
				t.Errorf("%q is in the log:\n%s", said, &out)
			}
		}
	})
}

// A new secret is for new hellos. Clients that gave the old one stay connected.
func TestSetSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(Config{Tokens: func() (uint64, bool) { return 1, true }, Config: with(func(c *config.Config) { c.Secrets = secrets.NewSet([]byte("old")) })})
		t.Cleanup(func() { n.Shutdown(t.Context()) })
		first, second, third := connectIdle(t, n), connectIdle(t, n), connectIdle(t, n)
		hello := func(p *idlePeer, secret, want string) {
			t.Helper()
			p.send("H 1 me " + secret + "\n")
			if got, err := p.r.ReadString('\n'); err != nil || got[:len(want)] != want {
				t.Fatalf("%q, %v", got, err)
			}
		}
		hello(first, "old", "H 1 ")
		n.cfg.Secrets.Replace([][]byte{[]byte("new"), []byte("newer")})
		first.send("A k -1 60\n")
		first.want("A k 1 60")
		hello(second, "old", "E H 1 unauthorized")
		second.send("A k -1 60\n")
		if got, _ := second.r.ReadString('\n'); got[:20] != "E A k unauthorized s" {
			t.Errorf("%q", got)
		}
		hello(second, "new", "H 1 ")
		hello(third, "newer", "H 1 ")
	})
}

// The address in the answer to a hello is one that the protocol allows, whichever the client dialed.
func TestAddressInTheHello(t *testing.T) {
	for _, tt := range []struct {
		addr net.TCPAddr
		want string
	}{
		{net.TCPAddr{IP: net.ParseIP("10.0.0.1"), Port: 5625}, "10.0.0.1:5625"},
		{net.TCPAddr{IP: net.ParseIP("2001:db8::1"), Port: 5625}, "[2001:db8::1]:5625"},
		{net.TCPAddr{IP: net.ParseIP("fe80::5"), Port: 7000, Zone: "eth0"}, "[fe80::5]:7000"},
	} {
		if got := withoutZone(&tt.addr); got != tt.want || !protocol.ValidAddr([]byte(got)) {
			t.Errorf("%v: %s, want %s", &tt.addr, got, tt.want)
		}
	}
}
