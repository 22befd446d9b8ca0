package httplocks

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/stile-lock/stile/server/internal/system/tcpstate"
)

// clientOf returns the address of a request's client. Each proxy appends the address that it sees to
// X-Forwarded-For, so only the entries at the end count, as far as trusted proxies have written them.
func (s *Server) clientOf(r *http.Request) net.Addr {
	client := connOf(r).RemoteAddr()
	tcp, ok := client.(*net.TCPAddr)
	if !ok || !s.trusts(tcp.AddrPort().Addr()) {
		return client
	}
	entries := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	for _, entry := range slices.Backward(entries) {
		from, ok := parseForwarded(strings.TrimSpace(entry))
		if !ok {
			break
		}
		client = net.TCPAddrFromAddrPort(from)
		if !s.trusts(from.Addr()) {
			break
		}
	}
	return client
}

func (s *Server) trusts(proxy netip.Addr) bool {
	return slices.ContainsFunc(s.cfg.TrustedProxies, func(p netip.Prefix) bool { return p.Contains(proxy.Unmap().WithZone("")) })
}

// parseForwarded reads an IP address, which some proxies write with its port.
func parseForwarded(entry string) (from netip.AddrPort, ok bool) {
	from, err := netip.ParseAddrPort(entry)
	ip := from.Addr()
	if err != nil {
		ip, err = netip.ParseAddr(strings.Trim(entry, "[]"))
	}
	return netip.AddrPortFrom(ip.Unmap().WithZone(""), from.Port()), err == nil
}

// hasHungUp reports whether the kernel knows that the client has closed or reset its connection. HAProxy
// resets the connection of a request that it gives up.
func hasHungUp(nc net.Conn) bool {
	tcp, ok := socketOf(nc).(*net.TCPConn)
	return ok && tcpstate.Ended(tcp)
}

// socketOf returns the connection below TLS and below the PROXY protocol.
func socketOf(nc net.Conn) net.Conn {
	for {
		over, ok := nc.(interface{ NetConn() net.Conn })
		if !ok {
			return nc
		}
		nc = over.NetConn()
	}
}

// nameOf is the name under which operators see a client.
func nameOf(client net.Addr) string {
	if tcp, ok := client.(*net.TCPAddr); ok {
		return "http@" + tcp.IP.String()
	}
	return "http"
}

// ipOf leaves the port out: proxies seldom tell it, and each new port would need an announcement.
func ipOf(client net.Addr) netip.Addr {
	tcp, ok := client.(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	return tcp.AddrPort().Addr().Unmap().WithZone("")
}
