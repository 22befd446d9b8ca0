package admin

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"slices"
	"strconv"

	"github.com/stile-lock/stile/server/internal/system/httplimit"
)

const (
	// nodeHeader asks that another node answers: "active", or the id of a node.
	nodeHeader = "Stile-Node"
	// sealedHeader has the caller's secret on the way between two nodes.
	sealedHeader = "Stile-Sealed-Secret"
)

// forwardedPaths are all that another node may ask for.
var forwardedPaths = []string{"/status", "/keys", "/overview", "/history", "/accounts", "/break", softBreakPath, "/handoff"}

// orForwarded passes a request on to the node that it names. Both nodes check the caller's secret, each by its
// own settings. If no other active node can be reached, this node answers as without the header.
func (s *Server) orForwarded(here http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		to := r.Header.Get(nodeHeader)
		caller, _ := netip.ParseAddrPort(r.RemoteAddr)
		switch {
		case to == "" || s.cfg.Forwarder == nil:
			here(w, r)
		case to == "active":
			tunnel := s.cfg.Forwarder.DialActiveAdmin(r.Context(), caller)
			if tunnel == nil {
				here(w, r)
				return
			}
			s.forward(w, r, tunnel)
		default:
			s.ifResponds(func(w http.ResponseWriter, r *http.Request) { s.forwardToID(w, r, to, caller, here) })(w, r)
		}
	}
}

func (s *Server) forwardToID(w http.ResponseWriter, r *http.Request, id string, caller netip.AddrPort, here http.HandlerFunc) {
	cluster := s.cfg.Cluster()
	if id == strconv.Itoa(int(cluster.ID)) {
		here(w, r)
		return
	}
	for _, peer := range cluster.Peers {
		if id != strconv.Itoa(int(peer.ID)) {
			continue
		}
		tunnel, err := s.cfg.Forwarder.DialAdmin(r.Context(), peer.Addr, caller)
		if err != nil {
			fail(w, http.StatusBadGateway, "unreachable", fmt.Sprintf("can't forward the request to node %s, %s: %v", id, peer.Addr, err))
			return
		}
		s.forward(w, r, tunnel)
		return
	}
	fail(w, http.StatusBadRequest, "bad-request", fmt.Sprintf("the header %s is %.20q: want active, or the id of a node as /status shows it", nodeHeader, id))
}

// forward sends one request through a tunnel, and closes the tunnel.
func (s *Server) forward(w http.ResponseWriter, r *http.Request, tunnel net.Conn) {
	defer func() { _ = tunnel.Close() }()
	header := http.Header{"Prefer": r.Header["Prefer"]}
	secret, given := secretOf(r)
	if given {
		header.Set(sealedHeader, s.cfg.Forwarder.Seal(secret))
	}
	if !s.isLocal(r) {
		header.Set("Via", "1.1 stiled") // so that the other node does not take it for local either
	}
	proxy := httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL.Scheme, p.Out.URL.Host = "http", "node"
			p.Out.URL.RawQuery = r.URL.RawQuery
			p.Out.Header = header
		},
		Transport: &http.Transport{
			DialContext:       func(context.Context, string, string) (net.Conn, error) { return tunnel, nil },
			DisableKeepAlives: true, DisableCompression: true,
		},
		ErrorLog: s.http.ErrorLog,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			fail(w, http.StatusBadGateway, "unreachable", "the request was forwarded to another node, which has not answered: "+err.Error()+"; check whether it took effect, and try again")
		},
	}
	ctx, cancel := context.WithTimeout(r.Context(), writeTimeout)
	defer cancel()
	proxy.ServeHTTP(w, r.WithContext(ctx))
}

// serveForwarded serves the requests that other nodes pass on, in the background, until stop is called.
func (s *Server) serveForwarded(routes http.Handler) (stop func()) {
	server := &http.Server{
		ReadHeaderTimeout: s.http.ReadHeaderTimeout, IdleTimeout: s.http.IdleTimeout, ErrorLog: s.http.ErrorLog,
		MaxHeaderBytes: s.http.MaxHeaderBytes, ConnState: httplimit.NewForShortRequests(maxConnections),
	}
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !slices.Contains(forwardedPaths, r.URL.Path) {
			http.NotFound(w, r)
			return
		}
		r.Header.Del(nodeHeader)
		sealed := r.Header.Get(sealedHeader)
		if sealed != "" {
			secret, err := s.cfg.Forwarder.Unseal(sealed)
			if err != nil {
				fail(w, http.StatusBadGateway, "unreachable", "the nodes have different cluster secrets: try again when all have read the new one")
				return
			}
			r.Header.Set("Authorization", "Bearer "+secret)
		}
		routes.ServeHTTP(w, r)
	})
	l := s.cfg.Forwarder.ListenAdmin()
	go func() { _ = server.Serve(l) }() // it ends only with the node
	return func() { _ = server.Close() }
}
