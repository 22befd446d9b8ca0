// Package proxyproto reads the header by which a proxy names its client.
package proxyproto

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// Conn is a connection that may come through a proxy. Then it begins with a header of
// the PROXY protocol, version 1 or 2, with the client's address:
// https://www.haproxy.org/download/2.9/doc/proxy-protocol.txt
type Conn struct {
	*net.TCPConn
	// CloseSecond takes the place of Close when the other side has closed first, unless it is nil. It does not block.
	CloseSecond func()

	rest     []byte                      // bytes that were read after the header
	client   atomic.Pointer[net.TCPAddr] // nil: there is no proxy
	indirect bool
}

// From returns a connection without a header, whose client is known by other means. See Direct for direct.
func From(client netip.AddrPort, tcp *net.TCPConn, direct bool) *Conn {
	p := &Conn{TCPConn: tcp, indirect: !direct}
	p.client.Store(net.TCPAddrFromAddrPort(client))
	return p
}

// Direct reports whether only the socket at RemoteAddr can cause an orderly close of the connection. A proxy that
// sends a header promises no such thing.
func (p *Conn) Direct() bool { return !p.indirect }

// Plain returns an address in the form that both ends of a connection agree on.
func Plain(a netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(a.Addr().Unmap().WithZone(""), a.Port())
}

// Read implements net.Conn.
func (p *Conn) Read(b []byte) (int, error) {
	if len(p.rest) > 0 {
		n := copy(b, p.rest)
		p.rest = p.rest[n:]
		return n, nil
	}
	return p.TCPConn.Read(b)
}

// RemoteAddr is the client's address, not the proxy's.
func (p *Conn) RemoteAddr() net.Addr {
	if a := p.client.Load(); a != nil {
		return a
	}
	return p.TCPConn.RemoteAddr()
}

// NetConn is the connection below.
func (p *Conn) NetConn() net.Conn { return p.TCPConn }

// HeaderTimeout is how long every listener waits for the header. The specification asks for 3 s at least, so that a
// lost packet can be sent again. Some proxies send the header only with the client's first bytes.
const HeaderTimeout = 10 * time.Second

// Patience returns how long a listener waits for the beginning of a connection, given its usual time.
func Patience(expectsHeader bool, usual time.Duration) time.Duration {
	if expectsHeader {
		return max(usual, HeaderTimeout)
	}
	return usual
}

// maxProxyHeader is more than the addresses and few extensions that proxies send.
const maxProxyHeader = 4096

// ReadHeader reads the header, if there is one.
func (p *Conn) ReadHeader() error {
	buf := make([]byte, 0, 256)
	for {
		client, size, err := parseProxyHeader(buf)
		switch {
		case err == nil:
			if client.IsValid() {
				p.client.Store(net.TCPAddrFromAddrPort(client))
			}
			p.rest, p.indirect = buf[size:], size > 0
			return nil
		case !errors.Is(err, io.ErrUnexpectedEOF):
			return err
		case len(buf) == maxProxyHeader:
			return errProxyHeader
		case len(buf) == cap(buf):
			buf = append(make([]byte, 0, maxProxyHeader), buf...)
		}
		n, err := p.TCPConn.Read(buf[len(buf):cap(buf)])
		buf = buf[:len(buf)+n]
		if n == 0 && err != nil {
			p.rest = buf
			return nil // the next read returns the error again
		}
	}
}

const (
	proxyMark1 = "PROXY "
	proxyMark2 = "\r\n\r\n\x00\r\nQUIT\n"
)

var errProxyHeader = errors.New("malformed header of the PROXY protocol")

// parseProxyHeader parses the header at the start of b. It returns the client's address,
// which is invalid if the header has none, and the size of the header, 0 if there is no
// header. If b is too short to tell, the error is io.ErrUnexpectedEOF.
func parseProxyHeader(b []byte) (client netip.AddrPort, size int, err error) {
	starts := func(mark string) bool {
		n := min(len(b), len(mark))
		return string(b[:n]) == mark[:n]
	}
	switch {
	case starts(proxyMark1) && len(b) >= len(proxyMark1):
		return parseProxyLine(b)
	case starts(proxyMark2) && len(b) >= len(proxyMark2)+4:
		return parseProxyBlock(b)
	case starts(proxyMark1) || starts(proxyMark2):
		return client, 0, io.ErrUnexpectedEOF
	}
	return client, 0, nil
}

// parseProxyLine parses version 1: PROXY TCP4 192.0.2.1 192.0.2.9 40000 5625.
func parseProxyLine(b []byte) (client netip.AddrPort, size int, err error) {
	const longest = 107
	line, _, whole := bytes.Cut(b[:min(len(b), longest)], []byte("\r\n"))
	if !whole {
		if len(b) >= longest {
			return client, 0, errProxyHeader
		}
		return client, 0, io.ErrUnexpectedEOF
	}
	size = len(line) + 2
	f := strings.Split(string(line), " ")
	if f[1] == "UNKNOWN" {
		return client, size, nil
	}
	isTCP := f[1] == "TCP4" || f[1] == "TCP6"
	if len(f) != 6 || !isTCP {
		return client, 0, errProxyHeader
	}
	ip, err1 := netip.ParseAddr(f[2])
	port, err2 := strconv.ParseUint(f[4], 10, 16)
	if err1 != nil || err2 != nil || ip.Is4() != (f[1] == "TCP4") {
		return client, 0, errProxyHeader
	}
	return netip.AddrPortFrom(ip, uint16(port)), size, nil
}

// parseProxyBlock parses version 2: the mark, version and command, family, length, then the
// addresses and ports of both ends. The extensions after them are ignored.
func parseProxyBlock(b []byte) (client netip.AddrPort, size int, err error) {
	const head = len(proxyMark2) + 4
	command, family := b[head-4], b[head-3]
	size = head + int(binary.BigEndian.Uint16(b[head-2:]))
	if command>>4 != 2 || command&0xF > 1 {
		return client, 0, errProxyHeader
	}
	if len(b) < size {
		return client, 0, io.ErrUnexpectedEOF
	}
	width := map[byte]int{0x11: 4, 0x21: 16}[family] // TCP over IPv4, over IPv6
	if command&0xF == 0 || width == 0 {
		return client, size, nil // a health check of the proxy itself, or not TCP
	}
	addrs := b[head:size]
	if len(addrs) < 2*width+4 {
		return client, 0, errProxyHeader
	}
	ip, _ := netip.AddrFromSlice(addrs[:width])
	return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(addrs[2*width:])), size, nil
}

// IsHeader reports whether b is the beginning of such a header, for a node without
// --proxy-protocol: b is the first line that is not empty, or the first five bytes.
func IsHeader(b []byte) bool {
	return bytes.HasPrefix(b, []byte(proxyMark1[:5])) || string(b) == proxyMark2[:5] || string(b) == "\x00"
}
