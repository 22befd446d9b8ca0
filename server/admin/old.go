package admin

// This file has the routes, fields and metrics of the release 37bce33 that have a successor.

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/internal/jsonescape"
)

type oldState struct {
	Kept int `json:"kept"`
}

type oldChange struct {
	Why string `json:"why,omitempty"`
}

type oldCounts struct {
	Keeps      uint64 `json:"keeps"`
	TurnedAway uint64 `json:"connections_turned_away"`
	CutOff     uint64 `json:"connections_cut_off"`
}

// clusterWithOld is a contract.Status with the old names of its fields.
type clusterWithOld struct {
	contract.Status
	Why    string        `json:"why"`
	Place  string        `json:"place"`
	Behind *uint64       `json:"behind,omitempty"`
	Unfit  bool          `json:"unfit"`
	Peers  []peerWithOld `json:"peers"`
}

type peerWithOld struct {
	contract.PeerStatus
	Reached bool `json:"reached"`
	There   bool `json:"there,omitempty"`
	Fed     bool `json:"fed"`
}

func withOld(c contract.Status) clusterWithOld {
	peers := make([]peerWithOld, len(c.Peers))
	for i, p := range c.Peers {
		peers[i] = peerWithOld{p, p.Reachable, p.Incompatible, p.Replicating}
	}
	return clusterWithOld{c, c.Reason, c.Position, c.Lag, c.CannotPersist, peers}
}

// oldMetrics has the old name of each renamed metric.
var oldMetrics = map[string]string{
	"stile_cannot_persist":             "stile_unfit",
	"stile_log_lines_dropped_total":    "stile_log_lines_lost_total",
	"stile_connections_rejected_total": "stile_connections_turned_away_total",
	"stile_connections_reset_total":    "stile_connections_cut_off_total",
	"stile_connections_on_hold":        "stile_kept_requests",
	"stile_renewals_total":             "stile_keeps_total",
	"stile_next_grant_seconds":         "stile_hand_over_seconds",
	"stile_peer_reachable":             "stile_peer_reached",
	"stile_replication_lag_records":    "stile_replication_lag_changes",
}

// withOldMetrics adds the old names and labels. The kinds handed_over and at_once are not among
// them: beside queued and no_wait, every sum over the kinds would count their events twice.
func withOldMetrics(all []metric, s *snapshot) []metric {
	for i, m := range all {
		switch m.name {
		case "stile_grants_ended_total": // how is the old name of reason
			both := map[string]uint64{}
			for reason, n := range m.value.(map[string]uint64) {
				both[reason+", "+reason] = n
			}
			all[i].labels, all[i].value = "reason, how", both
		case "stile_admin_refusals_total": // no request is refused for its address any more
			reasons := maps.Clone(s.AdminRefused)
			if reasons != nil {
				reasons["too-many"] = 0
			}
			all[i].value = reasons
		}
	}
	for _, m := range all {
		if old, ok := oldMetrics[m.name]; ok {
			all = append(all, metric{old, m.typ, m.labels, "Deprecated: use " + m.name + ".", m.value})
		}
	}
	if s.Cluster.Sync {
		all = append(all, metric{"stile_min_in_sync_standbys", gauge, "", "Deprecated: 0, the only value that --min-in-sync can have.", 0})
	}
	return all
}

// textEntry and textChange have tokens as text, for programs that round large numbers.
type textEntry struct {
	entry
	Token uint64 `json:"token,string"`
}

type textChange struct {
	change
	Token     uint64 `json:"token,omitempty,string"`
	NextToken uint64 `json:"next_token,omitempty,string"`
}

func textEntries(all []entry) []textEntry {
	list := make([]textEntry, len(all))
	for i, e := range all {
		list[i] = textEntry{e, e.Token}
	}
	return list
}

// oldRoutes is the state of GET /events and GET /keys?tokens=text.
type oldRoutes struct {
	listeners              chan struct{} // one element for each
	warnEvents, warnTokens sync.Once
}

// textKeys responds to GET /keys?tokens=text.
func (s *Server) textKeys(w http.ResponseWriter, p listing) {
	s.old.warnTokens.Do(func() { s.cfg.Log.Warn("/keys?tokens=text is deprecated: read the field token_text") })
	writeJSON(w, http.StatusOK, struct {
		listing
		Keys []textEntry `json:"keys"`
	}{p, textEntries(p.Keys)})
}

const (
	maxListeners = 32
	eventEvery   = time.Second
	// eventTimeout is how long a listener may take to read an event.
	eventTimeout = 4 * time.Second
)

// events is GET /events: the overview as server-sent events, once a second and after each change
// of the history.
func (s *Server) events(w http.ResponseWriter, r *http.Request) {
	s.old.warnEvents.Do(func() { s.cfg.Log.Warn("/events is deprecated: poll /overview", slog.String("remote", r.RemoteAddr)) })
	select {
	case s.old.listeners <- struct{}{}:
		defer func() { <-s.old.listeners }()
	default:
		w.Header().Set("Retry-After", "5")
		fail(w, http.StatusServiceUnavailable, "too-many-listeners", fmt.Sprintf("/events has %d listeners already: try again later, or poll /overview", maxListeners))
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no") // nginx would wait for more
	rc := http.NewResponseController(w)
	tick := time.NewTicker(overviewTTL)
	defer tick.Stop()
	var sent *overview
	for {
		if sent == nil || time.Since(sent.Time).Abs() >= eventEvery || !newest(s.changes()).Equal(newest(sent.Changes)) {
			sent = s.overviews.get(r.Context(), s)
			data, err := json.Marshal(eventOf(sent))
			if err != nil || rc.SetWriteDeadline(time.Now().Add(eventTimeout)) != nil {
				return
			}
			if _, err := fmt.Fprintf(w, "data: %s\n\n", jsonescape.Invisible(data)); err != nil || rc.Flush() != nil {
				return
			}
		}
		select {
		case <-r.Context().Done():
			return
		case <-tick.C:
		}
	}
}

func newest(changes []change) time.Time {
	if len(changes) == 0 {
		return time.Time{}
	}
	return changes[0].Time
}

// eventOf returns an overview with tokens as text, and with the old names of the kinds.
func eventOf(shared *overview) any {
	o := *shared
	rename := func(kinds map[string]uint64, name, old string) map[string]uint64 {
		kinds = maps.Clone(kinds)
		kinds[old] = kinds[name]
		delete(kinds, name)
		return kinds
	}
	o.Counts.Grants = rename(o.Counts.Grants, "queued", "handed_over")
	o.Counts.Timeouts = rename(o.Counts.Timeouts, "no_wait", "at_once")
	changes := make([]textChange, len(o.Changes))
	for i, c := range o.Changes {
		changes[i] = textChange{c, c.Token, c.NextToken}
	}
	return struct {
		overview
		Changes []textChange `json:"changes"`
		Busiest []textEntry  `json:"busiest"`
		Longest []textEntry  `json:"longest"`
	}{o, changes, textEntries(o.Busiest), textEntries(o.Longest)}
}
