package listing

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// A large lock table is not read for each caller. One goroutine scans it in the background, for all views
// that were asked for since their last scan. It runs only when a caller has found its view missing or due.

const (
	// LargeTable is how many grants take too long to read for every caller.
	LargeTable = 50_000
	// sharedTop is how many keys of each kind a scan of a large table finds for a view.
	sharedTop = 100

	// A view is scanned again when the pause since the last scan is so many times that scan's work: for lists
	// of keys, and for metrics. The pause is minScanPause at least.
	topShare, metricsShare = 20, 100
	minScanPause           = time.Second
	// Findings are outdated after two pauses and outdatedSlack.
	outdatedSlack = 5 * time.Second
	// scanSlice is how long a scan works before it sleeps as long, so that it never occupies a processor.
	scanSlice = 2 * time.Millisecond
)

// Viewer is who asks for the keys that a background scan has chosen. It converts from node.Viewer.
type Viewer struct {
	Account string // "" for an operator; selections of one account must have the same Only
	Wait    bool   // the caller waits for a scan if there is no recent one
}

// Scan tells how keys were chosen. It is zero for a small table, which is read for each caller.
type Scan struct {
	Ended   bool           // a scan has chosen them
	Began   locktable.Time // that scan
	Pending bool           // there is no recent scan, so keys may be missing; one is under way
}

// scans shares the background scans among their callers.
type scans struct {
	table table

	mu      sync.Mutex
	views   views
	running bool
	endedAt locktable.Time // of the last scan
	work    time.Duration  // how long that scan took, without its sleeps
	ended   chan struct{}  // closed when the next scan ends
	small   *findings      // see keepSmall
}

// isLarge reports whether the table is left to background scans.
func (t table) isLarge() bool { return t.sum((*locktable.Shard).Grants) >= LargeTable }

// sharesScans reports whether a request for so many keys is answered from a background scan. Views are told apart by
// their account, so a selection with an Only of its own can't share one.
func (l *Lister) sharesScans(of Selection, keys int, by Viewer) bool {
	accountNamesOnly := (of.Only == nil) == (by.Account == "")
	return accountNamesOnly && keys <= sharedTop && l.table.isLarge()
}

// recent returns the findings for a selection, which are empty if there are none yet. It starts a scan if one
// is due.
func (s *scans) recent(ctx context.Context, of Selection, by Viewer) (*findings, Scan, error) {
	for {
		ended := s.nextEnd()
		found, pending := s.ask(of, by.Account, topShare)
		switch {
		case pending && by.Wait:
		case found == nil:
			return new(findings), Scan{Pending: true}, nil
		default:
			return found, Scan{Ended: true, Began: found.began, Pending: pending}, nil
		}
		select {
		case <-ended:
		case <-ctx.Done():
			return new(findings), Scan{}, ctx.Err()
		}
	}
}

func (s *scans) nextEnd() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ended
}

// ask returns the last findings for a selection, or nil, and whether they are too old for a caller with this
// share. It starts a scan if one is due.
func (s *scans) ask(of Selection, account string, share time.Duration) (found *findings, pending bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.views.of(of, account)
	if v == nil {
		return nil, true
	}
	now := s.table.Now()
	pause := locktable.Time(max(minScanPause, share*s.work))
	pending = v.found == nil || now >= v.found.ended+2*pause+locktable.Time(outdatedSlack)
	v.askedAt = now
	v.asked = true
	v.urgent = v.urgent || pending
	due := pending || now >= s.endedAt+pause
	if due && !s.running {
		s.running = true
		go s.run()
	}
	return v.found, pending
}

// run scans the table, and again for as long as views have become urgent meanwhile.
func (s *scans) run() {
	for again := true; again; {
		time.Sleep(s.leastPause())
		surveys := s.begin()
		work, _ := s.table.scanSlowly(context.Background(), slices.Collect(maps.Values(surveys))) // only its context fails it
		again = s.end(surveys, work)
	}
}

// leastPause returns how long even an urgent scan has to wait. So callers who keep asking for new views get
// the scans a quarter of a processor at most.
func (s *scans) leastPause() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return 2*s.work - time.Duration(s.table.Now()-s.endedAt)
}

// begin returns a survey for each view that was asked for.
func (s *scans) begin() map[*view]*survey {
	s.mu.Lock()
	defer s.mu.Unlock()
	surveys := map[*view]*survey{}
	for v := range s.views.all {
		if v.asked {
			surveys[v] = newSurvey(s.table, v.Selection, sharedTop, sharedTop+1)
		}
	}
	return surveys
}

// end stores the findings, and reports whether another scan has to follow at once.
func (s *scans) end(surveys map[*view]*survey, work time.Duration) (again bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for v, survey := range surveys {
		v.found = survey.finish()
		v.asked, v.urgent = false, false
	}
	for v := range s.views.all {
		again = again || v.urgent
	}
	s.running = again
	s.endedAt, s.work = s.table.Now(), work
	close(s.ended)
	s.ended = make(chan struct{})
	return again
}

// scanSlowly gives all keys to the surveys, and returns how long it has worked.
func (t table) scanSlowly(ctx context.Context, surveys []*survey) (work time.Duration, err error) {
	add := func(h *locktable.Holding) {
		for _, s := range surveys {
			s.add(h)
		}
	}
	woke := time.Now()
	rest := func() error {
		worked := time.Since(woke)
		if worked >= scanSlice {
			time.Sleep(scanSlice)
			work += worked
			woke = time.Now()
		}
		return ctx.Err()
	}
	// A shard's lock is held about equally long for any number of views.
	portion := max(1, readAtOnce/max(1, len(surveys)))
	err = t.eachBy(portion, rest, add)
	return work + time.Since(woke), err
}

// forMetrics returns the latest findings about all keys, or nil. It starts a scan if one is due.
func (s *scans) forMetrics() *findings {
	found, _ := s.ask(Selection{}, "", metricsShare)
	s.mu.Lock()
	defer s.mu.Unlock()
	smallIsNewer := found != nil && s.small != nil && s.small.began > found.began
	if found == nil || smallIsNewer {
		return s.small
	}
	return found
}

// keepSmall stores the findings about a small table, so that the metrics have no gap when it becomes large.
func (s *scans) keepSmall(found *findings) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.small = found
}
