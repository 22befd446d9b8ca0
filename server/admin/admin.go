// Package admin is the HTTP server for operators: health checks, status, metrics
// and the lock table, and the requests that break a lock, move the active role or close connections.
package admin

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/stile-lock/stile/server/admin/page"
	"github.com/stile-lock/stile/server/buildinfo"
	"github.com/stile-lock/stile/server/certs"
	"github.com/stile-lock/stile/server/internal/accounts"
	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/internal/forward"
	"github.com/stile-lock/stile/server/internal/httplimit"
	"github.com/stile-lock/stile/server/internal/jsonescape"
	"github.com/stile-lock/stile/server/internal/proxyproto"
	"github.com/stile-lock/stile/server/internal/ratelog"
	"github.com/stile-lock/stile/server/internal/secrets"
	"github.com/stile-lock/stile/server/node"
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

	// Secrets allow every request. Without them no lock can be broken.
	Secrets *secrets.Set
	// ReadSecrets allow requests that change nothing. Without these and Secrets,
	// everybody who reaches the port can read.
	ReadSecrets *secrets.Set
	// ClientSecrets are those of the client port. They count as no secret, and not as a wrong one.
	ClientSecrets *secrets.Set
	// RequireSecret turns off the trust in requests over loopback.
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
	Disk func() *node.LogStatus
	// Forwarder connects this server with those of the other nodes; nil: it answers every request itself.
	Forwarder *forward.Server
}

const (
	maxScrapes     = 4 // at the same time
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
	old        oldRoutes
	http       *http.Server

	usage sync.Map // of *accountUsage, by account
}

// New returns a server that does not listen yet.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg, wrong: secrets.Wrong{Max: maxWrong}, logWrong: ratelog.Line{Every: time.Minute}}
	s.listings, s.quickReads = newTurns(), newTurns()
	s.old.listeners = make(chan struct{}, maxListeners)
	s.http = &http.Server{
		ConnContext:       withConn,
		ReadHeaderTimeout: 5 * time.Second,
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
	mux.Handle("GET /events", s.unscoped(s.reader, s.events))
	scrape := promhttp.HandlerFor(newMetrics(s.scraped), promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes})
	mux.Handle("GET /metrics", s.unscoped(s.reader, s.ifResponds(scrape.ServeHTTP)))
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

func (s *Server) healthz(w http.ResponseWriter, _ *http.Request) {
	err := errorOf(s.cfg.Alive)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Write([]byte("ok\n"))
}

// ifResponds guards a handler that needs the node's main loop. Without the loop, no state is known to be true.
func (s *Server) ifResponds(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		err := errorOf(s.cfg.Responds)
		if err != nil {
			fail(w, http.StatusServiceUnavailable, "unresponsive", err.Error())
			return
		}
		next(w, r)
	}
}

// errorOf runs a check that may be nil.
func errorOf(check func() error) error {
	if check == nil {
		return nil
	}
	return check()
}

// probe responds with 200 or 503 and a line with the reason.
func (s *Server) probe(check func(*health, []finding) (text string, ok bool)) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		text, ok := s.judge(check)
		if !ok {
			http.Error(w, text, http.StatusServiceUnavailable)
			return
		}
		w.Write([]byte(text + "\n"))
	}
}

// judge runs the check of a probe.
func (s *Server) judge(check func(*health, []finding) (text string, ok bool)) (text string, ok bool) {
	err := errorOf(s.cfg.Responds)
	if err != nil {
		return "not ready: " + err.Error(), false
	}
	h := s.health()
	return check(&h, h.findings())
}

// Unready returns why a load balancer is to send the node no requests, or "". The server need not listen.
func (s *Server) Unready() string {
	text, ok := s.judge((*health).takesRequests)
	if ok {
		return ""
	}
	return text
}

// health collects what readiness and problems are derived from.
func (s *Server) health() health {
	h := health{now: time.Now(), stopping: s.cfg.Node.Stopping(), cluster: s.cfg.Cluster()}
	h.barred = append(s.cfg.Node.Barred(), s.wrong.Barred(h.now)...)
	h.dialed = s.cfg.Node.DialedByPeers()
	h.usedUp = s.cfg.TokensUsedUp != nil && s.cfg.TokensUsedUp()
	if s.cfg.Unreachable != nil {
		h.unreachable = s.cfg.Unreachable()
	}
	if s.cfg.Certificates != nil {
		h.certificates = s.cfg.Certificates()
	}
	if s.cfg.FailedReloads != nil {
		h.reloads = s.cfg.FailedReloads()
	}
	h.accounts = s.cfg.Accounts.Problem()
	return h
}

// snapshot returns the state of the node and its problems.
func (s *Server) snapshot() (snapshot, []string) {
	h := s.health()
	found := h.findings()
	_, ready := h.ready(found)
	serving, _ := s.cfg.Node.Serving()
	var logLines uint64
	if s.cfg.DroppedLogLines != nil {
		logLines = s.cfg.DroppedLogLines()
	}
	refused := map[string]uint64{}
	for kind, name := range refusalNames {
		refused[name] = s.refused[kind].Load()
	}
	return snapshot{
		AdminRefused: refused,
		Started:      s.cfg.Started, LogLines: logLines, Certificates: h.certificates, FailedReloads: len(h.reloads),
		Status: s.cfg.Node.Status(), Counts: s.cfg.Node.Counts(), Epoch: s.cfg.Epoch(),
		Problems: len(problems(found)), Ready: ready, Serving: serving, Cluster: h.cluster,
	}, problems(found)
}

// scraped returns the state for Prometheus.
func (s *Server) scraped() snapshot {
	snap, _ := s.snapshot()
	snap.Ages = s.cfg.Node.Ages()
	snap.Accounts, snap.AuditLines = s.cfg.Node.Accounts(), s.cfg.Node.AuditDropped()
	if s.cfg.Disk != nil {
		snap.Disk = s.cfg.Disk()
	}
	return snap
}

// state has the fields that /status and /overview share.
type state struct {
	node.Status
	Role   string `json:"role"`
	Ready  bool   `json:"ready"`
	Epoch  uint32 `json:"epoch"` // of the tokens that this node grants
	Counts counts `json:"counts"`
	// Problems of this node that an operator has to fix.
	Problems []string       `json:"problems"`
	Cluster  clusterWithOld `json:"cluster"`
	// The version at which the cluster works, and the highest one that this node allows.
	ClusterVersion    int `json:"cluster_version"`
	MaxClusterVersion int `json:"max_cluster_version"`
	// Replication is async, sync or quorum.
	Replication string `json:"replication,omitempty"`
	// Account is set for the secret of one: the numbers are its own, without Counts and Problems.
	Account string `json:"account,omitempty"`
	oldState
}

func (s *Server) state() state {
	snap, problems := s.snapshot()
	return state{
		Problems: problems, Replication: s.cfg.Replication,
		Status: snap.Status, Role: snap.Cluster.Role, Ready: snap.Ready, Epoch: snap.Epoch,
		Counts: countsOf(snap.Counts), Cluster: withOld(snap.Cluster),
		ClusterVersion: snap.Cluster.Version, MaxClusterVersion: snap.Cluster.Speaks,
		oldState: oldState{Kept: snap.Status.OnHold},
	}
}

type status struct {
	state
	Version  string    `json:"version"`
	Commit   string    `json:"commit"`
	Addr     string    `json:"addr"`
	StateDir string    `json:"state_dir"`
	Started  time.Time `json:"started"`
	Now      time.Time `json:"now"`
	Changes  []change  `json:"changes"` // the newest first
}

func (s *Server) status(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, http.StatusOK, status{
		state:    scopeOf(r).state(s.state()),
		Version:  buildinfo.Version(),
		Commit:   buildinfo.Commit(),
		Addr:     s.cfg.Addr,
		StateDir: s.cfg.StateDir,
		Started:  s.cfg.Started.UTC(),
		Now:      instant(time.Now()),
		Changes:  scopeOf(r).changes(s.changes()),
	})
}

// writeJSON responds with an indented value.
func writeJSON(w http.ResponseWriter, code int, v any) { writeIndented(w, code, v, "  ") }

func writeIndented(w http.ResponseWriter, code int, v any, indent string) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(code)
	enc := json.NewEncoder(jsonescape.Writer{To: w})
	enc.SetIndent("", indent)
	enc.SetEscapeHTML(false)
	enc.Encode(v)
}

// failure is the response to a request that failed.
type failure struct {
	Error   string `json:"error"` // a code for programs
	Message string `json:"message"`
}

func fail(w http.ResponseWriter, code int, name, message string) {
	writeJSON(w, code, failure{name, message})
}
