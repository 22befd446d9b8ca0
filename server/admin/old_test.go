package admin

import (
	"bufio"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/locktable"
	"github.com/stile-lock/stile/server/node"
)

func decoded(t *testing.T, text string) (v any) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return v
}

func wantFields(t *testing.T, v any, want map[string]any) {
	t.Helper()
	for path, value := range want {
		if got := at(v, path); got != value {
			t.Errorf("%s is %#v, want %#v", path, got, value)
		}
	}
}

func TestOldFieldsAndVersions(t *testing.T) {
	s := newServer(t, newNode(t), "")
	s.loopback = true
	s.cfg.Cluster = func() contract.Status {
		return contract.Status{
			Role: "standby", Reason: "a reason", Position: "7.0:9", Lag: new(uint64(3)), CannotPersist: true, Version: 1, Speaks: 2,
			Peers: []contract.PeerStatus{{Reachable: true, Release: "v1.2.3", Speaks: 3}, {Incompatible: true}, {Replicating: true}},
		}
	}
	_, body, _ := get(s.handler(), "GET", "/status")
	wantFields(t, decoded(t, body), map[string]any{
		"cluster.why": "a reason", "cluster.place": "7.0:9", "cluster.behind": 3.0, "cluster.unfit": true,
		"cluster.peers.0.reached": true, "cluster.peers.0.reachable": true, "cluster.peers.0.fed": false, "cluster.peers.0.there": nil,
		"cluster.peers.1.reached": false, "cluster.peers.1.there": true, "cluster.peers.2.fed": true,
		"changes.0.why": "no other node is active", "kept": 0.0,
		"cluster_version": 1.0, "max_cluster_version": 2.0, "cluster.peers.0.release": "v1.2.3", "cluster.peers.0.max_cluster_version": 3.0,
	})
	text, err := json.Marshal(countsOf(&node.Counts{Renewals: 1, Rejected: 2, Reset: 3}))
	if err != nil {
		t.Fatal(err)
	}
	wantFields(t, decoded(t, string(text)), map[string]any{"keeps": 1.0, "connections_turned_away": 2.0, "connections_cut_off": 3.0})
}

func TestOldMetrics(t *testing.T) {
	s := full()
	s.LogLines, s.Counts.Rejected, s.Counts.Reset = 11, 12, 13
	s.Counts.Ended[locktable.Broken] = 14
	s.Counts.GrantNext.Observe(time.Millisecond)
	s.Cluster.Version, s.Cluster.Speaks, s.Cluster.Peers[0].Speaks = 1, 2, 3
	families := gather(t, s)
	// The sums show that no event is counted twice.
	for name, want := range map[string]float64{
		"stile_unfit": 1, "stile_log_lines_lost_total": 11, "stile_connections_turned_away_total": 12, "stile_connections_cut_off_total": 13,
		"stile_kept_requests": 4, "stile_keeps_total": 5, "stile_hand_over_seconds": 1, "stile_peer_reached": 1, "stile_replication_lag_changes": 7,
		"stile_min_in_sync_standbys": 0, "stile_grants_ended_total": 14, "stile_grants_total": 8, "stile_admin_refusals_total": 3,
		"stile_cluster_version": 1, "stile_max_cluster_version": 2, "stile_peer_max_cluster_version": 3,
	} {
		sum := 0.0
		for _, m := range families[name].GetMetric() {
			sum += m.GetGauge().GetValue() + m.GetCounter().GetValue() + float64(m.GetHistogram().GetSampleCount())
		}
		if families[name] == nil || sum != want {
			t.Errorf("%s adds up to %v, want %v: %v", name, sum, want, families[name])
		}
	}
}

// The alerts and dashboards of all releases find each metric, label and value of a label.
func TestReleasedQueries(t *testing.T) {
	families := gather(t, full())
	selector := regexp.MustCompile(`(?:by \(([\w, ]+)\) \((?:\w+\()?)?(stile_\w+)(?:\{([^}]*)\})?`)
	matcher := regexp.MustCompile(`(\w+)(=~|!=|=)\\?"([^"\\]*)`)
	const file = "testdata/released-selectors.txt"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	selectors := selector.FindAllStringSubmatch(string(text), -1)
	if len(selectors) < 65 {
		t.Errorf("%s has only %d selectors", file, len(selectors))
	}
	for _, s := range selectors {
		family := families[strings.TrimSuffix(s[2], "_bucket")]
		need := func(label, value string) {
			if !slices.Contains([]string{"", "job", "instance", "le"}, label) && !slices.ContainsFunc(family.GetMetric(), func(m *dto.Metric) bool {
				return slices.ContainsFunc(m.Label, func(l *dto.LabelPair) bool { return l.GetName() == label && (value == "" || l.GetValue() == value) })
			}) {
				t.Errorf("%s: %s has no label %s %s", file, s[2], label, value)
			}
		}
		if family == nil {
			t.Errorf("%s: there is no metric %s", file, s[2])
		}
		for label := range strings.SplitSeq(s[1], ", ") {
			need(label, "")
		}
		for _, m := range matcher.FindAllStringSubmatch(s[3], -1) {
			need(m[1], map[string]string{"=": m[3]}[m[2]])
		}
	}
}

func TestKeysWithTokensAsText(t *testing.T) {
	n := newNode(t)
	s := newServer(t, n, "")
	var log strings.Builder
	s.loopback, s.cfg.Log = true, slog.New(slog.NewTextHandler(&log, nil))
	connect(t, n, 1, "A a 0 600\n")
	for range 2 {
		_, body, _ := get(s.handler(), "GET", "/keys?tokens=text")
		wantFields(t, decoded(t, body), map[string]any{"keys.0.key": "a", "keys.0.token": "1", "held": 1.0})
	}
	if strings.Count(log.String(), "token_text") != 1 {
		t.Errorf("want one warning: %s", &log)
	}
}

func TestEvents(t *testing.T) {
	n := newNode(t)
	s := newServer(t, n, "secret")
	if code, _, _ := get(s.handler(), "GET", "/events"); code != http.StatusUnauthorized {
		t.Errorf("beyond loopback without the secret: %d", code)
	}
	s.loopback = true
	server := httptest.NewServer(s.handler())
	t.Cleanup(server.Close)
	client := http.Client{Timeout: time.Minute}
	listen := func() *http.Response {
		resp, err := client.Get(server.URL + "/events")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = resp.Body.Close() })
		return resp
	}
	connect(t, n, 2, "A a 0 600\nA a -1 600\n")
	first := listen()
	lines := bufio.NewReader(first.Body)
	next := func() any {
		line, err := lines.ReadString('\n')
		end, _ := lines.ReadString('\n')
		data, ok := strings.CutPrefix(line, "data: ")
		if err != nil || !ok || end != "\n" || first.Header.Get("Content-Type") != "text/event-stream" {
			t.Fatalf("%q, %q, %v, %v", line, end, err, first.Header)
		}
		return decoded(t, data)
	}
	wantFields(t, next(), map[string]any{
		"node": "127.0.0.1:5625", "held": 1.0, "longest.0.token": "1", "changes.0.why": "no other node is active",
		"counts.timeouts.at_once": 1.0, "counts.grants.handed_over": 0.0, "counts.grants.queued": nil,
	})
	next() // also without a change
	s.cfg.History.Add(node.Event{Time: time.Now(), Kind: node.EventBreak, Key: []byte("a"), Token: 1<<60 + 1})
	for at(next(), "changes.0.token") != "1152921504606846977" {
	}
	wantFields(t, overviewOf(t, s.handler()), map[string]any{"counts.timeouts.no_wait": 1.0, "counts.timeouts.at_once": nil})

	for i := 1; i <= maxListeners; i++ {
		if resp := listen(); (resp.StatusCode == http.StatusServiceUnavailable) != (i == maxListeners) {
			t.Fatalf("listener %d: %s", i+1, resp.Status)
		}
	}
	_ = first.Body.Close()
	for end := time.Now().Add(time.Minute); listen().StatusCode != http.StatusOK; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("a listener that has left keeps its place")
		}
	}
}
