// Package admin is the HTTP server for operators: health checks, status, metrics
// and the lock table, and the requests that break a lock, move the active role or close connections.
//
// admin.go has the routes, and most routes have a file of their own name. probes.go answers /healthz, /readyz and
// /active from the findings in health.go. auth.go and loopback.go decide who may ask.
package admin

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/serving/admin/page"
	"github.com/stile-lock/stile/server/internal/serving/forward"
	"github.com/stile-lock/stile/server/internal/serving/node"
	"github.com/stile-lock/stile/server/internal/settings/certs"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
	"github.com/stile-lock/stile/server/internal/system/httplimit"
	"github.com/stile-lock/stile/server/internal/system/proxyproto"
	"github.com/stile-lock/stile/server/internal/system/ratelog"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// Config has the settings of a Server and its sources. Functions that may be nil say
// so; everything else is required.
type Config struct {
	Node     *node.Node
	Addr     string // the node's address for clients
	StateDir string
	Started  time.Time
	Epoch    func() uint32
	Cluster  func() contract.Status
	History  *node.History
	// Replication is the value of --replication; empty: it is not reported.
	Replication string
	Durability  contract.Durability

	// Secrets allow every request. Without them no lock can be broken.
	Secrets *secrets.Set
	// ReadSecrets allow requests that change nothing.
	ReadSecrets *secrets.Set
	// ClientSecrets are those of the client port. Without Secrets, they are read secrets. Otherwise they count
	// as no secret, and not as a wrong one.
	ClientSecrets *secrets.Set
	// RequireSecret refuses every read without a secret. Otherwise a request over loopback needs none, and
	// neither does any request to a node that has no secret to ask for.
	RequireSecret bool
	// Accounts have secrets that show and break their own locks; may be nil.
	Accounts *accounts.Registry
	Log      *slog.Logger

	// ProxyProtocol allows a header of the PROXY protocol before a connection's requests, as
	// balancers send it with health checks. The address in it is ignored.
	ProxyProtocol bool

	// DroppedLogLines counts log lines that were never written; nil: none.
	DroppedLogLines func() uint64
	// Certificates returns when the node's certificates expire; nil: it has none.
	Certificates func() []certs.Expiry
	// FailedReloads returns settings whose changed files are invalid; nil: none.
	FailedReloads func() []FailedReload
	// Unreachable returns why peers can't connect to this node. Empty or nil: they can.
	Unreachable func() string
	// TokensUsedUp reports whether the node has no fencing token left to grant;
	// nil: it always has.
	TokensUsedUp func() bool
	// Alive returns why the node is stuck for good, and Responds why Cluster would not return soon. Neither
	// blocks for long. nil: the node always responds.
	Alive, Responds func() error
	// HandOff passes the active role to a node; nil: there is no such route.
	HandOff func(ctx context.Context, to int) (active uint8, err error)
	// Disk returns the state of the log of quorum mode. It or its result may be nil.
	Disk func() *raftlog.Status
	// Forwarder connects this server with those of the other nodes; nil: it answers every request itself.
	Forwarder *forward.Server
}

const (
	maxConnections = 256
	// writeTimeout is how long a client may take to read a response.
	writeTimeout = 30 * time.Second
)

// Server is the HTTP server of a node.
type Server struct {
	cfg        Config
	loopback   bool // the server listens on a loopback address
	wrong      secrets.Wrong
	refused    [refusalKinds]atomic.Uint64
	logWrong   ratelog.Line
	overviews  overviews
	listings   turns // of requests that may wait for a scan of a large table
	quickReads turns // of those that never do
	http       *http.Server

	usage sync.Map // of *accountUsage, by account
}

// New returns a server that does not listen yet.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg, wrong: secrets.Wrong{Max: maxWrong}, logWrong: ratelog.Line{Every: time.Minute}}
	s.listings, s.quickReads = newTurns(), newTurns()
	s.http = &http.Server{
		ConnContext:       withConn,
		ReadHeaderTimeout: proxyproto.Patience(cfg.ProxyProtocol, 5*time.Second),
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(cfg.Log.Handler(), slog.LevelDebug),
	}
	return s
}

// Serve accepts connections until the listener fails, or until Close: then it
// returns http.ErrServerClosed. With a tlsConfig, it serves HTTPS except on a
// loopback address.
func (s *Server) Serve(l net.Listener, tlsConfig *tls.Config) error {
	s.loopback = onLoopback(l.Addr())
	s.http.Handler = s.handler()
	if s.cfg.Forwarder != nil {
		stop := s.serveForwarded(s.http.Handler)
		defer stop()
	}
	s.http.ConnState = httplimit.NewForShortRequests(maxConnections)
	if s.cfg.ProxyProtocol {
		l = proxyproto.Skip(l)
	}
	if tlsConfig == nil || s.loopback {
		return s.http.Serve(l)
	}
	s.http.TLSConfig = tlsConfig
	return s.http.ServeTLS(l, "", "")
}

// Close closes the listener and all connections.
func (s *Server) Close() error { return s.http.Close() }

func onLoopback(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// handler routes requests. It also defines which of them need a secret.
func (s *Server) handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /healthz", http.HandlerFunc(s.healthz))
	mux.Handle("GET /readyz", s.probe((*health).ready))
	mux.Handle("GET /active", s.probe((*health).active))
	mux.Handle("GET /status", s.scoped(s.reader, s.orForwarded(s.ifResponds(s.status))))
	mux.Handle("GET /keys", s.scoped(s.reader, s.orForwarded(s.keys)))
	mux.Handle("GET /overview", s.scoped(s.reader, s.orForwarded(s.ifResponds(s.overview))))
	mux.Handle("GET /history", s.scoped(s.reader, s.orForwarded(s.history)))
	mux.Handle("GET /accounts", s.scoped(s.reader, s.orForwarded(s.quotas)))
	mux.Handle("GET /old-secrets", s.scoped(s.reader, s.listOldSecrets))
	mux.Handle("POST /old-secrets/close", s.unscoped(s.changer, s.closeOldSecrets))
	mux.Handle("GET /metrics", s.unscoped(s.reader, s.ifResponds(s.scrapeHandler().ServeHTTP)))
	mux.Handle("POST /break", s.scoped(s.changer, s.orForwarded(s.breakLock)))
	mux.Handle("POST "+softBreakPath, s.scoped(s.changer, s.orForwarded(s.breakLock)))
	if s.cfg.HandOff != nil {
		mux.Handle("POST /handoff", s.unscoped(s.changer, s.orForwarded(s.ifResponds(s.handOff))))
	}
	mux.Handle("GET /debug/pprof/", s.unscoped(s.profiler, serveProfile))
	page.Mount(mux)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout))
		mux.ServeHTTP(w, r)
	})
}
