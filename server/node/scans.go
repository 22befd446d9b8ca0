package node

import (
	"context"
	"sync"
	"time"

	"github.com/stile-lock/stile/server/locktable"
)

// A large lock table is not read for each caller. One goroutine scans it in the background, for all views
// that were asked for since their last scan. It runs only when a caller has found its view missing or due.

const (
	// largeTable is how many grants take too long to read for every caller.
	largeTable = 50_000
	// sharedTop is how many keys of each kind a scan of a large table finds for a view.
	sharedTop = 100

	// A view is scanned again when the pause since the last scan is so many times that scan's work: for lists
	// of keys, and for metrics. The pause is minScanPause at least.
	topShare, metricsShare = 20, 100
	minScanPause           = time.Second
	// scanSlice is how long a scan works before it sleeps as long, so that it never occupies a processor.
	scanSlice = 2 * time.Millisecond

	// How many views are kept for the operators, and for each account.
	operatorViews, accountViews = 64, 8
)

// Viewer is who asks for keys that a background scan has chosen.
type Viewer struct {
	// Account names the Only of the query: queries with the same Account must select the same keys with it.
	// It is "" if Only is nil.
	Account string
	// Wait makes the caller wait for a scan if there is no recent one.
	Wait bool
}

// Scan tells how the keys of a result were chosen. It is zero for a small table, which is read for each caller.
type Scan struct {
	At      time.Time // when the scan began; zero if none has ended yet
	Pending bool      // there is no recent scan, so keys may be missing; one is under way
}

// view is a selection of keys that somebody looks at.
type view struct {
	selection
	found   *findings // nil: no scan has ended yet
	askedAt locktable.Time
	asked   bool // since its last scan
	urgent  bool // it has no recent findings, and gets a scan after the least pause
}

type viewName struct{ prefix, after string }

// scans shares the background scans among their callers.
type scans struct {
	mu      sync.Mutex
	views   map[string]map[viewName]*view // by account
	running bool
	endedAt locktable.Time // of the last scan
	work    time.Duration  // how long that scan took, without its sleeps
	ended   signal
	small   *findings // see keepAges
}

// isLarge reports whether the table is left to background scans.
func (n *Node) isLarge() bool { return n.Status().Holders >= largeTable }

// sharesScans reports whether a request for so many keys is answered from a background scan.
func (n *Node) sharesScans(of selection, keys int, by Viewer) bool {
	named := (of.only == nil) == (by.Account == "")
	return named && keys <= sharedTop && n.isLarge()
}

// recent returns the findings for a selection, which are empty if there are none yet. It starts a scan if one
// is due.
func (s *scans) recent(ctx context.Context, n *Node, of selection, by Viewer) (*findings, Scan, error) {
	for {
		ended := s.ended.next()
		found, pending := s.ask(n, of, by.Account, topShare)
		switch {
		case pending && by.Wait:
		case found == nil:
			return new(findings), Scan{Pending: true}, nil
		default:
			return found, Scan{At: n.wall().at(found.began), Pending: pending}, nil
		}
		select {
		case <-ended:
		case <-ctx.Done():
			return nil, Scan{}, ctx.Err()
		}
	}
}

// ask returns the last findings for a selection, or nil, and whether they are too old for a caller with this
// share. It starts a scan if one is due.
func (s *scans) ask(n *Node, of selection, account string, share time.Duration) (found *findings, pending bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v, now := s.viewOf(of, account), n.now()
	if v == nil {
		return nil, true
	}
	pause := locktable.Time(max(minScanPause, share*s.work))
	pending = v.found == nil || now >= v.found.ended+2*pause+locktable.Time(5*time.Second)
	v.askedAt, v.asked, v.urgent = now, true, v.urgent || pending
	due := pending || now >= s.endedAt+pause
	if due && !s.running {
		s.running = true
		go s.run(n)
	}
	return v.found, pending
}

// viewOf returns the view of a selection. A new view replaces the account's least recently used one, if the
// account has too many. viewOf returns nil if all of those wait for a scan. It is called with the lock held.
func (s *scans) viewOf(of selection, account string) *view {
	if s.views == nil {
		s.views = map[string]map[viewName]*view{}
	}
	if s.views[account] == nil {
		s.views[account] = map[viewName]*view{}
	}
	views, name, most := s.views[account], viewName{string(of.prefix), string(of.after)}, accountViews
	if account == "" {
		most = operatorViews
	}
	if views[name] != nil {
		return views[name]
	}
	hasPlace := len(views) < most || name == viewName{}
	if !hasPlace {
		hasPlace = dropIdleView(views)
	}
	if !hasPlace {
		return nil
	}
	views[name] = &view{selection: selection{[]byte(name.prefix), []byte(name.after), of.only}}
	return views[name]
}

// dropIdleView reports false if there is none. The view of all keys stays: the metrics need it.
func dropIdleView(views map[viewName]*view) bool {
	var idle *view
	var idleName viewName
	for name, v := range views {
		droppable := !v.urgent && name != viewName{}
		if droppable && (idle == nil || v.askedAt < idle.askedAt) {
			idle, idleName = v, name
		}
	}
	if idle != nil {
		delete(views, idleName)
	}
	return idle != nil
}

// run scans the table, and again for as long as views have become urgent meanwhile.
func (s *scans) run(n *Node) {
	for again := true; again; {
		time.Sleep(s.leastPause(n))
		surveys := s.begin(n)
		work := n.scanSlowly(surveys)
		again = s.end(n, surveys, work)
		s.ended.fire()
	}
}

// leastPause returns how long even an urgent scan has to wait. So callers who keep asking for new views get
// the scans a quarter of a processor at most.
func (s *scans) leastPause(n *Node) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return 2*s.work - time.Duration(n.now()-s.endedAt)
}

// begin returns a survey for each view that was asked for.
func (s *scans) begin(n *Node) map[*view]*survey {
	s.mu.Lock()
	defer s.mu.Unlock()
	surveys := map[*view]*survey{}
	for _, views := range s.views {
		for _, v := range views {
			if v.asked {
				surveys[v] = n.newSurvey(v.selection, sharedTop, sharedTop+1)
			}
		}
	}
	return surveys
}

// end stores the findings, and reports whether another scan has to follow at once.
func (s *scans) end(n *Node, surveys map[*view]*survey, work time.Duration) (again bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for v, survey := range surveys {
		v.found, v.asked, v.urgent = survey.finish(), false, false
	}
	for _, views := range s.views {
		for _, v := range views {
			again = again || v.urgent
		}
	}
	s.running, s.endedAt, s.work = again, n.now(), work
	return again
}

// scanSlowly gives all keys to the surveys, and returns how long it has worked.
func (n *Node) scanSlowly(surveys map[*view]*survey) (work time.Duration) {
	all := make([]*survey, 0, len(surveys))
	for _, s := range surveys {
		all = append(all, s)
	}
	add := func(h *locktable.Holding) {
		for _, s := range all {
			s.add(h)
		}
	}
	woke := time.Now()
	rest := func() error {
		worked := time.Since(woke)
		if worked >= scanSlice {
			time.Sleep(scanSlice)
			work, woke = work+worked, time.Now()
		}
		return nil
	}
	// A shard's lock is held about equally long for any number of views.
	_ = n.eachHoldingBy(max(1, lookAtOnce/max(1, len(all))), rest, add) // rest does not fail
	return work + time.Since(woke)
}

// ages returns the latest findings about all keys for the metrics, or nil. It starts a scan if one is due.
func (s *scans) ages(n *Node) *findings {
	found, _ := s.ask(n, selection{}, "", metricsShare)
	s.mu.Lock()
	defer s.mu.Unlock()
	if found == nil || s.small != nil && s.small.began > found.began {
		return s.small
	}
	return found
}

// keepAges stores the findings about a small table, so that the metrics have no gap when it becomes large.
func (s *scans) keepAges(found *findings) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.small = found
}
