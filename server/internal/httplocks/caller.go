package httplocks

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/stile-lock/stile/protocol"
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

// refuseWebPage refuses what a web page may have sent through its user's browser: from another origin,
// or from its own after its name was made to resolve to this machine. A page can't know a secret.
func (s *Server) refuseWebPage(r *http.Request) *problem {
	origin, site := r.Header.Get("Origin"), r.Header.Get("Sec-Fetch-Site")
	from, err := url.Parse(origin)
	sameHost := err == nil && from.Host != "" && strings.EqualFold(from.Host, r.Host)
	otherOrigin := origin != "" && !sameHost
	if otherOrigin || site == "cross-site" || site == "same-site" {
		return newProblem(http.StatusForbidden, protocol.CodeUnauthorized, "web pages of other origins can't use locks: send the request from a server")
	}
	host := strings.ToLower(strings.TrimSuffix((&url.URL{Host: r.Host}).Hostname(), "."))
	if _, err := netip.ParseAddr(host); err == nil || host == "localhost" || s.cfg.Node.NeedsSecret() || s.cfg.Named(host) {
		return nil
	}
	return newProblem(http.StatusForbidden, protocol.CodeUnauthorized, "the request names the host "+strconv.Quote(host)+
		", which is not this node: use its IP address or its name in --http, or start it with --secret-file and send the secret")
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

// authorize checks the bearer token, and keeps it for the active node.
func (c *call) authorize(client net.Addr) *problem {
	if !c.cfg.Node.NeedsSecret() {
		return nil
	}
	scheme, secret, _ := strings.Cut(c.r.Header.Get("Authorization"), " ")
	if secret = strings.TrimSpace(secret); !strings.EqualFold(scheme, "Bearer") {
		secret = ""
	}
	var cert *x509.Certificate
	if c.r.TLS != nil && len(c.r.TLS.VerifiedChains) > 0 {
		cert = c.r.TLS.VerifiedChains[0][0]
	}
	passOn, barred := c.cfg.Node.Authorize(client, secret, cert)
	if barred {
		c.w.Header().Set("Connection", "close")
	}
	switch {
	case passOn != "":
		c.caller.secret = passOn
		if secret == "" {
			c.byCertificate = &certified{client, cert}
		}
		return nil
	case secret == "":
		return problemOf(protocol.CodeUnauthorized, "this node asks for the clients' secret: send the header Authorization: Bearer SECRET")
	}
	return problemOf(protocol.CodeUnauthorized, "the secret is wrong: send that of your account, or without accounts the one in the node's --secret-file")
}

// certified is a caller that has its account by a certificate.
type certified struct {
	client net.Addr
	cert   *x509.Certificate
}

var errRevoked = errors.New("the caller's certificate no longer names its account")

// watchCertificate ends a wait when the certificate is taken from the caller's account. The active node can't
// do that, as it has only this node's word for the account.
func (c *call) watchCertificate(ctx context.Context, end context.CancelCauseFunc) {
	for {
		reloaded := c.cfg.Node.Reloaded()
		passOn, _ := c.cfg.Node.Authorize(c.byCertificate.client, "", c.byCertificate.cert)
		if passOn != c.caller.secret {
			end(errRevoked)
			return
		}
		select {
		case <-reloaded:
		case <-ctx.Done():
			return
		}
	}
}

// unlessRevoked returns the problem of a request that has waited with this context.
func unlessRevoked(ctx context.Context, p *problem) *problem {
	if p == nil || !errors.Is(context.Cause(ctx), errRevoked) {
		return p
	}
	return problemOf(protocol.CodeUnauthorized, errRevoked.Error()+": see --accounts-file")
}
