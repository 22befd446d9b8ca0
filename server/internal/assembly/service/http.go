package service

import (
	"context"
	"crypto/tls"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/serving/admin"
	"github.com/stile-lock/stile/server/internal/serving/httplocks"
	"github.com/stile-lock/stile/server/internal/serving/node"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/system/proxyproto"
)

// serveHTTP serves locks over HTTP until the server is shut down. Its error goes to s.failed.
func (s *Service) serveHTTP(probes *admin.Server, l net.Listener) *httplocks.Server {
	cfg := s.cfg
	srv := httplocks.New(httplocks.Config{
		Node: s.node.Gateway(s.loop.Mesh().DialAsClient), Unready: unreadyOf(probes, s.node),
		MaxConnections: cfg.MaxConnections, Named: ownNames(cfg), TrustedProxies: cfg.TrustedProxies, Log: s.log,
		ProxyProtocol: cfg.ProxyProtocol, HasRemovedCA: cfg.TLS.HasRemovedCA,
	})
	if cfg.ProxyProtocol {
		l = proxyproto.Follow(l)
	}
	var secure *tls.Config
	if cfg.TLS != nil {
		secure = cfg.TLS.Server()
	}
	go func() { s.failed <- srv.Serve(l, secure) }()
	return srv
}

func (s *Service) stopHTTP(ctx context.Context) error {
	if s.http == nil {
		return nil
	}
	return s.http.Shutdown(ctx)
}

// unreadyOf gives the HTTP port the readiness of the admin port.
func unreadyOf(probes *admin.Server, n *node.Node) func() (protocol.Code, string) {
	return func() (protocol.Code, string) {
		if n.Stopping() {
			return protocol.CodeStopping, ""
		}
		why := probes.Unready()
		if why == "" {
			return 0, ""
		}
		return protocol.CodeNoActive, why
	}
}

// ownNames reports whether the machine, the settings or the certificate have a host name.
func ownNames(cfg *config.Config) func(host string) bool {
	machine, _ := os.Hostname()
	names := []string{strings.ToLower(machine)}
	addrs := []string{cfg.HTTP, cfg.Listen, cfg.Advertise}
	for _, p := range cfg.PeerList {
		addrs = append(addrs, p.Addr)
	}
	for _, addr := range addrs {
		host, _, _ := net.SplitHostPort(addr)
		names = append(names, strings.ToLower(strings.TrimSuffix(host, ".")))
	}
	return func(host string) bool {
		if host != "" && slices.Contains(names, host) {
			return true
		}
		return cfg.TLS != nil && cfg.TLS.Leaf().VerifyHostname(host) == nil
	}
}
