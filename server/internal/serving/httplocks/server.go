// Package httplocks serves locks over HTTP (docs/http.md). It is a client of the line protocol: each
// request becomes a line to the active node, which may be this one. So both have the same queues,
// limits and metrics.
//
//   - server.go: the routes and their limits
//   - caller.go: where a request comes from, and whether its caller is still there
//   - origin.go, auth.go: whether it is served: not for web pages, and only with a secret or a certificate
//   - revoke.go: closing the connections whose CA was removed
//   - params.go, body.go: read the parameters of a request
//   - locks.go, acquire.go: what each method does
//   - idempotency.go: what the header Idempotency-Key stands for
//   - retry.go: asks the active node, and again after a failover
//   - pool.go, conn.go: the connections to the active node, and one request on one of them
//   - problem.go: responses
//
// The program in testee lets the conformance suite judge it as a client.
package httplocks

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	_ "embed"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/system/httplimit"
	"github.com/stile-lock/stile/server/internal/system/proxyproto"
)

// Backend is what the server needs of its node.
type Backend interface {
	// CutOff reports whether another node is active, and this one can't reach it. Route's channel tells of a change.
	CutOff() bool
	// Announcement returns the word of the ping that tells the active node a caller's address, or nil.
	Announcement(caller netip.Addr) []byte

	Table
	// Route returns the address of the active node, or "" if requests go to this one. known is false
	// while the nodes decide. changed is closed when the result may be another.
	Route() (active string, known bool, changed <-chan struct{})
	// Local opens a connection to this node. Without one, the code says why.
	Local() (net.Conn, protocol.Code)
	// Dial opens a connection to another node.
	Dial(ctx context.Context, addr string) (net.Conn, error)
	// Enter counts a request against the limit of its client's address, until leave is called.
	Enter(client net.Addr) (leave func(), ok bool)
	// NeedsSecret reports whether clients must give a secret, and Authorize checks one, or a certificate
	// in its place. It returns what to tell the active node, or "". After too many wrong secrets the
	// client's address is barred.
	NeedsSecret() bool
	Authorize(client net.Addr, secret string, cert *x509.Certificate) (passOn string, barred bool)
	// Reloaded returns a channel that is closed when Authorize may give another result.
	Reloaded() <-chan struct{}
	// Refused counts a request that never became a line.
	Refused(client net.Addr, key []byte, code protocol.Code)
}

// Table is the node's own lock table, which on a standby lags behind that of the active node. The
// methods are those of locktable.Shard.
type Table interface {
	Asked(key, nonce []byte) (value string, live bool)
	Shares(key []byte, most int) []uint16
	Ended(key []byte, token uint64) bool
}

// Config has the settings of a Server. All but TrustedProxies, ProxyProtocol and HasRemovedCA are required.
type Config struct {
	Node           Backend
	ProxyProtocol  bool // a connection may begin with a proxy's header
	MaxConnections int
	// Unready returns why a load balancer is to send the node no requests, or 0.
	Unready func() (code protocol.Code, detail string)
	// Named reports whether a host name is one of this node.
	Named func(host string) bool
	// HasRemovedCA reports whether the CA of a verified certificate is no longer trusted.
	HasRemovedCA func(chains [][]*x509.Certificate) bool
	// TrustedProxies may name their clients in X-Forwarded-For.
	TrustedProxies []netip.Prefix
	Log            *slog.Logger
}

const (
	locksPath    = "/v1/locks"
	acquiresPath = "/v1/acquires"
	readyPath    = "/readyz"
	openAPIPath  = "/v1/openapi.json"

	// readFor is how long a client may take for the header of a request, and again for its body.
	readFor   = 5 * time.Second
	maxHeader = 16 << 10
	// spareConnections beyond MaxConnections are accepted: for releases and renewals, and to tell others
	// of the limit.
	spareConnections = 64
)

//go:embed openapi.json
var openAPI []byte

// Server is the HTTP server for locks.
type Server struct {
	cfg   Config
	http  *http.Server
	conns *httplimit.Waiting
	pool  *pool
	stop  context.CancelFunc

	chains   sync.Map     // by net.Conn; see noteState
	underWay atomic.Int64 // the requests under way that count for MaxConnections
}

type connKey struct{}

func connOf(r *http.Request) net.Conn { return r.Context().Value(connKey{}).(net.Conn) }

// New returns a server that does not listen yet. Shutdown must follow.
func New(cfg Config) *Server {
	running, stop := context.WithCancel(context.Background())
	s := &Server{cfg: cfg, conns: httplimit.NewWaiting(cfg.MaxConnections + spareConnections), pool: newPool(running, cfg.Node), stop: stop}
	s.http = &http.Server{
		Handler:           s,
		ReadHeaderTimeout: proxyproto.Patience(cfg.ProxyProtocol, readFor),
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    maxHeader,
		ErrorLog:          slog.NewLogLogger(cfg.Log.Handler(), slog.LevelDebug),
		ConnState:         s.noteState,
		// A proxy names its client only after net/http has asked for the address.
		ConnContext: func(ctx context.Context, nc net.Conn) context.Context { return context.WithValue(ctx, connKey{}, nc) },
	}
	return s
}

// Serve accepts connections until the listener fails, or until Shutdown: then it returns
// http.ErrServerClosed. tlsConfig may be nil.
func (s *Server) Serve(l net.Listener, tlsConfig *tls.Config) error {
	if tlsConfig != nil {
		l = tls.NewListener(l, tlsConfig)
	}
	return s.http.Serve(l)
}

// Shutdown answers requests that would wait for long with 503, lets the others finish, and returns when all connections are closed.
func (s *Server) Shutdown(ctx context.Context) error {
	s.stop()
	defer s.pool.close()
	if err := s.http.Shutdown(ctx); err != nil {
		return errors.Join(err, s.http.Close())
	}
	return nil
}

// ServeHTTP routes by itself: http.ServeMux would clean the paths a//b and a/../b, which are keys.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := &call{Server: s, w: w, r: r, received: time.Now()}
	// net/http also reads the body of a request that is refused.
	_ = http.NewResponseController(w).SetReadDeadline(c.received.Add(readFor))
	client := s.clientOf(r)
	p := c.serve(client)
	if p == nil {
		return
	}
	if len(c.key) == 0 { // the refusal has come before the parameters were read
		c.key = []byte(r.URL.Query().Get("key"))
	}
	s.cfg.Node.Refused(client, c.key, p.code)
	c.fail(p)
}

// serve responds to the request, or returns why it does not become a line.
func (c *call) serve(client net.Addr) *problem {
	path := c.r.URL.Path
	key, isLock := strings.CutPrefix(path, locksPath+"/")
	if isLock {
		c.key = []byte(key)
	}
	reads := c.r.Method == http.MethodGet || c.r.Method == http.MethodHead
	if path == readyPath && reads { // for load balancers, which name any host and know no secret
		c.ready()
		return nil
	}
	m, known := methods[c.r.Method]
	if path == acquiresPath {
		m, known = withdrawal, c.r.Method == http.MethodDelete
	}
	if !m.holders {
		leave, ok := c.cfg.Node.Enter(client)
		if !ok {
			return problemOf(protocol.CodeLimit, "this address has too many requests under way: try again later")
		}
		defer leave()
	}
	if p := c.refuseWebPage(c.r); p != nil {
		return p
	}
	switch {
	case path == openAPIPath && reads:
		write(c.w, http.StatusOK, "application/json", openAPI)
		return nil
	case path == openAPIPath, path == readyPath:
		c.w.Header().Set("Allow", "GET, HEAD")
		return newProblem(http.StatusMethodNotAllowed, protocol.CodeUnknownOp, "use GET")
	case path == acquiresPath && !known:
		c.w.Header().Set("Allow", "DELETE")
		return newProblem(http.StatusMethodNotAllowed, protocol.CodeUnknownOp, "use DELETE to cancel an acquire; POST to "+locksPath+" makes one")
	case !isLock && path != locksPath && path != acquiresPath:
		return newProblem(http.StatusNotFound, protocol.CodeUnknownOp,
			"locks are at "+locksPath+"?key=KEY or "+locksPath+"/KEY, "+openAPIPath+" describes them, and "+readyPath+" is the health check")
	case !known:
		c.w.Header().Set("Allow", "GET, HEAD, POST, PUT, DELETE")
		return newProblem(http.StatusMethodNotAllowed, protocol.CodeUnknownOp, "use POST to acquire, PUT to renew, DELETE to release, or GET to ask who holds the key")
	}
	if p := c.authorize(client); p != nil {
		return p
	}
	body, p := readBody(c.w, c.r)
	if p == nil {
		p = c.parse(m.params, c.r.URL.RawQuery, c.r.Header, body)
	}
	if p != nil {
		return p
	}
	c.caller.name = cmp.Or(c.name, nameOf(client))
	c.caller.ip = ipOf(client)
	if m.holders {
		m.do(c)
		return nil
	}
	return c.protected(m.do)
}

// protected runs a request that may wait. There are at most MaxConnections of those, and each keeps its
// connection when the port is full.
func (c *call) protected(do func(*call)) *problem {
	defer c.underWay.Add(-1)
	if c.underWay.Add(1) <= int64(c.cfg.MaxConnections) {
		end, ok := c.conns.Protect(connOf(c.r))
		if ok {
			defer end()
			do(c)
			return nil
		}
	}
	return problemOf(protocol.CodeLimit, "this node has too many requests under way: try again later")
}

func (c *call) ready() {
	code, detail := c.cfg.Unready()
	if code != 0 {
		c.fail(problemOf(code, detail))
		return
	}
	c.respond(map[string]bool{"ready": true})
}
