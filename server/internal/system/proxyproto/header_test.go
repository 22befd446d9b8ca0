package proxyproto

import (
	"bytes"
	"errors"
	"io"
	"net/netip"
	"strings"
	"testing"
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
	return proxyMark2 + string([]byte{command, family, byte(b.Len() >> 8), byte(b.Len())}) + b.String()
}

func TestParseProxyHeader(t *testing.T) {
	const bad = "malformed"
	for header, want := range map[string]string{
		"PROXY TCP4 192.0.2.7 192.0.2.9 40000 5625\r\n":     "192.0.2.7:40000",
		"PROXY TCP6 2001:db8::7 2001:db8::9 40000 5625\r\n": "[2001:db8::7]:40000",
		"PROXY UNKNOWN\r\n": "", "PROXY UNKNOWN ffff::1 ffff::2 1 2\r\n": "",
		block(0x21, 0x11, "192.0.2.7", "192.0.2.9", 40000, 5625):                 "192.0.2.7:40000",
		block(0x21, 0x21, "2001:db8::7", "2001:db8::9", 40000, 5625):             "[2001:db8::7]:40000",
		block(0x21, 0x11, "192.0.2.7", "192.0.2.9", 40000, 5625, 0x0400, 0x0100): "192.0.2.7:40000", // with an extension
		block(0x20, 0x00): "", block(0x20, 0x11, "192.0.2.7", "192.0.2.9", 1, 2): "", // the proxy itself
		block(0x21, 0x00): "", block(0x21, 0x12, "192.0.2.7", "192.0.2.9", 1, 2): "", // UDP

		"PROXY TCP4 192.0.2.7 192.0.2.9 40000\r\n": bad, "PROXY TCP4 2001:db8::7 ::1 1 2\r\n": bad, "PROXY TCP6 192.0.2.7 192.0.2.9 1 2\r\n": bad,
		"PROXY TCP4 192.0.2.7 192.0.2.9 70000 1\r\n": bad, "PROXY UDP4 192.0.2.7 192.0.2.9 1 2\r\n": bad, "PROXY \r\n": bad, "PROXY TCP4 x y 1 2\r\n": bad,
		"PROXY " + strings.Repeat("x", 200) + "\r\n": bad, block(0x11, 0x11, "192.0.2.7", "192.0.2.9", 1, 2): bad,
		block(0x22, 0x11, "192.0.2.7", "192.0.2.9", 1, 2): bad, block(0x21, 0x11, "192.0.2.7", 1): bad,
	} {
		for n := range header {
			client, size, err := parseProxyHeader([]byte(header[:n]))
			if !errors.Is(err, io.ErrUnexpectedEOF) && (err == nil || want != bad) {
				t.Errorf("%q: %v, %d, %v", header[:n], client, size, err)
			}
		}
		client, size, err := parseProxyHeader([]byte(header + "P x\n"))
		if want == bad {
			if !errors.Is(err, errProxyHeader) {
				t.Errorf("%q: %v, %d, %v", header, client, size, err)
			}
			continue
		}
		if got := client.IsValid(); err != nil || size != len(header) || got != (want != "") || got && client.String() != want {
			t.Errorf("%q: %v, %d, %v, want %s", header, client, size, err, want)
		}
	}
	for _, none := range []string{"P x\n", "PROXIMITY", "\n", "\r\nA k 0 30\n", "\r\n\r\nP x\n", "N 1 ", "\x16\x03\x01", "A PROXY 0 30\n"} {
		if client, size, err := parseProxyHeader([]byte(none)); client.IsValid() || size != 0 || err != nil {
			t.Errorf("%q: %v, %d, %v", none, client, size, err)
		}
	}
}

func FuzzParseProxyHeader(f *testing.F) {
	f.Add([]byte("PROXY TCP4 192.0.2.7 192.0.2.9 40000 5625\r\n"))
	f.Add([]byte(block(0x21, 0x11, "192.0.2.7", "192.0.2.9", 40000, 5625)))
	f.Fuzz(func(t *testing.T, b []byte) {
		if client, size, err := parseProxyHeader(b); size > len(b) || size == 0 && client.IsValid() {
			t.Errorf("%v, %d, %v", client, size, err)
		}
	})
}
