package admin

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/stile-lock/stile/server/internal/system/proxyproto"
)

// isLocal reports whether a request is trusted as one of a user of this machine. A request that
// names another host may come from a web page whose host name was made to resolve to this machine
// (DNS rebinding).
func (s *Server) isLocal(r *http.Request) bool {
	return s.loopback && !s.cfg.RequireSecret && namesLoopback(r.Host) && !isForwarded(r)
}

// proxyHeaders are added by proxies, and sent by no direct client.
var proxyHeaders = []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Server", "X-Real-Ip"}

// isForwarded reports whether a request shows that it has come through a proxy. Not every proxy
// leaves a mark, which is what Config.RequireSecret is for.
func isForwarded(r *http.Request) bool {
	hasHeader := slices.ContainsFunc(proxyHeaders, func(name string) bool { return len(r.Header[name]) > 0 })
	// A plain proxy_pass of nginx adds no header and names the loopback address as the host. But it
	// sends HTTP/1.0 with "Connection: close", which a client of that version has no need to say.
	likeNginx := !r.ProtoAtLeast(1, 1) && strings.EqualFold(r.Header.Get("Connection"), "close")
	nc, _ := r.Context().Value(connKey{}).(net.Conn)
	return hasHeader || likeNginx || proxyproto.NamesClient(nc)
}

type connKey struct{}

// withConn is http.Server.ConnContext.
func withConn(ctx context.Context, nc net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, nc)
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
