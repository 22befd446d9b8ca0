// Package httplocks serves locks over HTTP (docs/http.md). It is a client of the line protocol: each
// request becomes a line to the active node, which may be this one. So both have the same queues,
// limits and metrics.
//
//   - server.go: the routes, and who may use them
//   - params.go: reads the parameters of a request
//   - locks.go: what each method does
//   - lines.go: connections to the active node, and asking again after a failover
//   - problem.go: responses
package httplocks

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	_ "embed"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/httplimit"
)

// Node is what the server needs of its node.
type Node interface {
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
	// Refused counts a request that never became a line.
	Refused(client net.Addr, key []byte, code protocol.Code)
}

// Config has the settings of a Server. All are required.
type Config struct {
	Node           Node
	MaxConnections int
	// Named reports whether a host name is one of this node.
	Named func(host string) bool
	Log   *slog.Logger
}

const (
	locksPath   = "/v1/locks/"
	openAPIPath = "/v1/openapi.json"

	// readFor is how long a client may take for the header of a request, and again for its body.
	readFor   = 5 * time.Second
	maxHeader = 16 << 10
	// spareConnections beyond MaxConnections are accepted, to tell them of the limit.
	spareConnections = 64
)

//go:embed openapi.json
var openAPI []byte

var errStopping = errors.New("this node stops")

// Server is the HTTP server for locks.
type Server struct {
	cfg   Config
	http  *http.Server
	lines *lines
	stop  context.CancelCauseFunc
}

type connKey struct{}

// New returns a server that does not listen yet. Shutdown must follow.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg, lines: newLines(cfg.Node)}
	life, stop := context.WithCancelCause(context.Background())
	s.stop = stop
	s.http = &http.Server{
		Handler:           s,
		ReadHeaderTimeout: readFor,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    maxHeader,
		ErrorLog:          slog.NewLogLogger(cfg.Log.Handler(), slog.LevelDebug),
		ConnState:         httplimit.New(cfg.MaxConnections + spareConnections),
		BaseContext:       func(net.Listener) context.Context { return life },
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

// Shutdown answers waiting requests with 503, and returns when all connections are closed.
func (s *Server) Shutdown(ctx context.Context) error {
	s.stop(errStopping)
	defer s.lines.close()
	if err := s.http.Shutdown(ctx); err != nil {
		return errors.Join(err, s.http.Close())
	}
	return nil
}

// ServeHTTP routes by itself: http.ServeMux would clean the paths a//b and a/../b, which are keys.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// net/http also reads the body of a request that is refused.
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(readFor))
	client := r.Context().Value(connKey{}).(net.Conn).RemoteAddr()
	key, isLock := strings.CutPrefix(r.URL.Path, locksPath)
	refuse := func(p *problem) {
		s.cfg.Node.Refused(client, []byte(key), p.code)
		p.write(w)
	}
	leave, ok := s.cfg.Node.Enter(client)
	if !ok {
		refuse(problemOf(protocol.CodeLimit, "this address has too many requests under way: try again later"))
		return
	}
	defer leave()
	if p := s.foreign(r); p != nil {
		refuse(p)
		return
	}
	m, known := methods[r.Method]
	switch {
	case r.URL.Path == openAPIPath && r.Method == http.MethodGet:
		write(w, http.StatusOK, "application/json", openAPI)
	case r.URL.Path == openAPIPath:
		w.Header().Set("Allow", "GET")
		refuse(newProblem(http.StatusMethodNotAllowed, protocol.CodeUnknownOp, "use GET"))
	case !isLock:
		refuse(newProblem(http.StatusNotFound, protocol.CodeUnknownOp, "locks are at "+locksPath+"KEY, and "+openAPIPath+" describes them"))
	case !known:
		w.Header().Set("Allow", "GET, POST, PUT, DELETE")
		refuse(newProblem(http.StatusMethodNotAllowed, protocol.CodeUnknownOp, "use POST to acquire, PUT to renew, DELETE to release, or GET to ask who holds the key"))
	default:
		c := call{Server: s, w: w, r: r, key: []byte(key), caller: caller{name: nameOf(client)}}
		p := c.authorize(client)
		if p == nil {
			c.params, p = readParams(w, r, c.key, m.params)
		}
		if p != nil {
			refuse(p)
			return
		}
		m.do(&c)
	}
}

// foreign refuses what a web page may have sent through its user's browser: from another origin,
// or from its own after its name was made to resolve to this machine. A page can't know a secret.
func (s *Server) foreign(r *http.Request) *problem {
	origin, site := r.Header.Get("Origin"), r.Header.Get("Sec-Fetch-Site")
	from, err := url.Parse(origin)
	if origin != "" && (err != nil || from.Host == "" || !strings.EqualFold(from.Host, r.Host)) || site == "cross-site" || site == "same-site" {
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
		return nil
	case secret == "":
		return problemOf(protocol.CodeUnauthorized, "this node asks for the clients' secret: send the header Authorization: Bearer SECRET")
	}
	return problemOf(protocol.CodeUnauthorized, "the secret is wrong: send that of your account, or without accounts the one in the node's --secret-file")
}
