package httplocks

import (
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"github.com/stile-lock/stile/protocol"
)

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
