package admin

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/stile-lock/stile/server/buildinfo"
	"github.com/stile-lock/stile/server/internal/serving/node"
)

const (
	// overviewTTL is how long an overview is reused: with any number of open pages,
	// the node computes at most ten per second.
	overviewTTL = 100 * time.Millisecond

	topKeys    = 20
	topWaiters = 10 // per key
	// topShare limits the share of time spent on searching the top keys to
	// 1/topShare, in a table that is small enough to be read for each request.
	topShare = 20
)

// overview is the data of the page, except for the results of its key search.
type overview struct {
	state
	Time    time.Time `json:"time"`
	Started time.Time `json:"started"`
	Node    string    `json:"node"`
	Version string    `json:"version"`
	Release string    `json:"release"` // the name by which the peers know this build
	Changes []change  `json:"changes"` // the newest first
	// Busiest are the keys with the longest queues, Longest those held the longest,
	// as of TopTime.
	Busiest []entry   `json:"busiest"`
	Longest []entry   `json:"longest"`
	TopTime time.Time `json:"top_time"`
	scanned
}

// overviews caches the latest overview.
type overviews struct {
	mu     sync.Mutex // held while one is computed: concurrent requests share it
	latest *overview
	at     time.Time
	top    top
}

// overview is GET /overview.
func (s *Server) overview(w http.ResponseWriter, r *http.Request) {
	o, scope := *s.overviews.get(r.Context(), s), scopeOf(r)
	o.state, o.Changes = scope.state(o.state), scope.changes(o.Changes)
	if scope.account == nil {
		writeJSON(w, http.StatusOK, o)
		return
	}
	// The top keys of the whole node may all be those of another account.
	t := &s.usageOf(scope.account).top
	scan := func() { t.refresh(r.Context(), s.cfg.Node, scope) }
	s.list(r, s.quickReads, scan, func() {
		o.Busiest, o.Longest, o.TopTime = scope.entries(entriesOf(t.busiest)), scope.entries(entriesOf(t.longest)), t.time()
		o.scanned = scannedOf(t.scan)
		writeJSON(w, http.StatusOK, o)
	})
}

func (o *overviews) get(ctx context.Context, s *Server) *overview {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.latest == nil || time.Since(o.at) >= overviewTTL {
		o.top.refresh(ctx, s.cfg.Node, scope{})
		o.latest = s.newOverview(&o.top)
		o.at = time.Now()
	}
	return o.latest
}

func (s *Server) newOverview(t *top) *overview {
	return &overview{
		state: s.state(), Time: instant(time.Now()), Started: s.cfg.Started.UTC(), Node: s.cfg.Addr,
		Version: buildinfo.Version(), Release: buildinfo.Release(),
		Changes: s.changes(), Busiest: entriesOf(t.busiest), Longest: entriesOf(t.longest), TopTime: t.time(), scanned: scannedOf(t.scan),
	}
}

// top caches the top keys.
type top struct {
	busiest, longest []node.Key
	scan             node.Scan
	at               time.Time
	took             time.Duration
}

// time returns when the keys were chosen.
func (t *top) time() time.Time {
	if t.scan.At.IsZero() {
		return instant(t.at)
	}
	return instant(t.scan.At)
}

// refresh searches the top keys again, unless that would exceed topShare. It waits for no scan of a large table.
func (t *top) refresh(ctx context.Context, n *node.Node, of scope) {
	start := time.Now()
	if start.Sub(t.at) < topShare*t.took {
		return
	}
	q := node.TopQuery{Most: topKeys, Waiters: topWaiters, Only: of.filter()}
	busiest, longest, scan, err := n.RecentTop(ctx, q, of.viewer(false))
	if err == nil {
		t.busiest, t.longest, t.scan = busiest, longest, scan
	}
	t.at, t.took = time.Now(), time.Since(start)
}
