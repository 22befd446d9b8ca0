package node

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"
)

// block makes a header of version 2.
func block(command, family byte, addrs ...any) string {
	var b bytes.Buffer
	for _, a := range addrs {
		switch a := a.(type) {
		case string:
			b.Write(netip.MustParseAddr(a).AsSlice())
		case int:
			b.Write([]byte{byte(a >> 8), byte(a)})
		}
	}
	return "\r\n\r\n\x00\r\nQUIT\n" + string([]byte{command, family, byte(b.Len() >> 8), byte(b.Len())}) + b.String()
}

// Behind a proxy, limits count for the client's address. Connections without a header are direct,
// such as those of other nodes.
func TestThroughAProxy(t *testing.T) {
	for _, secure := range []bool{false, true} {
		t.Run(fmt.Sprintf("tls=%t", secure), func(t *testing.T) {
			n, addr, _ := secureNode(t, func(c *Config) {
				c.ProxyProtocol, c.MaxConnectionsPerAddress = true, 2
				if !secure {
					c.TLS = nil
				}
			})
			dial := func(header string) net.Conn {
				t.Helper()
				nc, err := net.Dial("tcp", addr)
				if err != nil {
					t.Fatal(err)
				}
				nc.SetDeadline(time.Now().Add(20 * time.Second))
				t.Cleanup(func() { nc.Close() })
				half := len(header) / 2
				io.WriteString(nc, header[:half])
				time.Sleep(time.Millisecond)
				io.WriteString(nc, header[half:])
				if secure {
					return tls.Client(nc, &tls.Config{InsecureSkipVerify: true})
				}
				return nc
			}
			const line = "PROXY TCP4 192.0.2.7 192.0.2.9 40000 5625\r\n"
			for i, tc := range []struct{ header, want string }{
				{line, "192.0.2.7:40000"},
				{block(0x21, 0x21, "2001:db8::7", "2001:db8::9", 40000, 5625), "[2001:db8::7]:40000"},
				{block(0x20, 0), "127.0.0.1:"}, {"", "127.0.0.1:"},
			} {
				nc := dial(tc.header)
				ask(t, nc, bufio.NewReader(nc), fmt.Sprintf("A k%d 0 60", i), "A k")
				key := []byte(fmt.Sprint("k", i))
				h, ok := n.Key(key, 0)
				if !ok || !strings.HasPrefix(h.Holder.Addr, tc.want) {
					t.Errorf("%q: held by %+v, want %s", tc.header, h.Holder, tc.want)
				}
			}
			second := dial(line)
			ask(t, second, bufio.NewReader(second), "P x", "P x")
			if got, err := io.ReadAll(dial(line)); err != nil || string(got) != "E ? ? limit too many connections from this address\n" {
				t.Errorf("a third connection of one address: %q, %v", got, err)
			}
			second.Close()
			waitFor(t, "the connection has ended", func() bool { return n.Status().Connections == 4 })
			third := dial(line)
			ask(t, third, bufio.NewReader(third), "P x", "P x")
			if !secure {
				if got, _ := io.ReadAll(dial("PROXY TCP4 nonsense\r\n")); len(got) > 0 {
					t.Errorf("after a malformed header: %q", got)
				}
			}
		})
	}
}

// A node without --proxy-protocol tells its log and the client that there is a header.
func TestProxyHeaderIsNamed(t *testing.T) {
	for _, secure := range []bool{false, true} {
		for version, header := range []string{"PROXY TCP4 192.0.2.7 192.0.2.9 40000 5625\r\n", block(0x21, 0x11, "192.0.2.7", "192.0.2.9", 40000, 5625)} {
			logged := make(chan string, 10)
			_, addr, _ := secureNode(t, func(c *Config) {
				c.Log = slog.New(slog.NewTextHandler(writer(func(b []byte) { logged <- string(b) }), nil))
				if !secure {
					c.TLS = nil
				}
			})
			nc, err := net.Dial("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close()
			nc.SetDeadline(time.Now().Add(20 * time.Second))
			io.WriteString(nc, header)
			got, err := io.ReadAll(nc)
			if err != nil || !strings.HasPrefix(string(got), "E ? ? bad-request ") || !strings.Contains(string(got), "--proxy-protocol") {
				t.Errorf("tls=%t, version %d: %q, %v", secure, version+1, got, err)
			}
			if line := <-logged; !strings.Contains(line, "--proxy-protocol") || !strings.Contains(line, "remote=127.0.0.1:") {
				t.Errorf("logged: %s", line)
			}
		}
	}
}

type writer func([]byte)

func (w writer) Write(b []byte) (int, error) {
	w(b)
	return len(b), nil
}
