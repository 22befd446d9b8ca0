package admin

import (
	"net"
	"net/http"
	"net/netip"
	"strings"
)

// isLocal reports whether a request is trusted as one of a user of this machine. A request that
// names another host may come from a web page whose host name was made to resolve to this machine
// (DNS rebinding). With Via, another node marks a request that it has not trusted itself.
func (s *Server) isLocal(r *http.Request) bool {
	isDirect := namesLoopback(r.Host) && r.Header.Get("Via") == ""
	return s.loopback && !s.cfg.RequireSecret && isDirect
}

// namesLoopback reports whether the Host header names this machine.
func namesLoopback(host string) bool {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	if strings.EqualFold(host, "localhost") {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback()
}
