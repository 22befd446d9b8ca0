package node

import (
	"net"
	"net/netip"

	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// addressOf returns the address that a connection counts for, see [secrets.Source]. It is
// invalid if there is no limit: for loopback addresses, where proxies and load generators
// are, and for connections that are not TCP.
func addressOf(nc net.Conn) netip.Addr { return sourceOf(nc.RemoteAddr()) }

func sourceOf(remote net.Addr) netip.Addr {
	tcp, ok := remote.(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	a := tcp.AddrPort().Addr().Unmap()
	if a.IsLoopback() {
		return netip.Addr{}
	}
	return secrets.Source(a)
}
