package admin

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus/testutil"
	dto "github.com/prometheus/client_model/go"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/serving/node"
	"github.com/stile-lock/stile/server/internal/settings/certs"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
)

// document is where the metrics are described. After a change on purpose:
//
//	go test ./internal/serving/admin -run TestDocument -rewrite
const document = "../../../../docs/monitoring.md"

var rewrite = flag.Bool("rewrite", false, "write the table of docs/monitoring.md")

const (
	tableBegins = "<!-- metrics: begin, written by go test ./internal/serving/admin -run TestDocument -rewrite -->\n"
	tableEnds   = "<!-- metrics: end -->\n"
)

// full is a node that has a value for every metric.
func full() snapshot {
	lag, lagS, silent := uint64(7), 0.25, 1.5
	s := snapshot{
		Status: node.Status{Connections: 3, Held: 2, Waiting: 1, OnHold: 4},
		Counts: &node.Counts{Refused: map[protocol.Code]uint64{protocol.CodeNotHeld: 9}, Renewals: 5, Redirects: 6},
		Epoch:  60, Ready: true, Serving: true,
		Disk:          &raftlog.Status{Bytes: 1 << 20, Free: 1 << 30},
		FailedReloads: 2, Ages: node.Ages{Grant: new(time.Hour), Job: new(time.Minute), Waiter: new(90 * time.Second), Scan: new(time.Minute)},
		Accounts:     []node.AccountUse{{Account: &accounts.Account{Name: "billing"}, Rules: &accounts.Rules{MaxHeld: 10}}},
		AdminRefused: map[string]uint64{"wrong": 3},
		Certificates: []certs.Expiry{{Which: certs.Node, At: time.Unix(2e9, 0), Lifetime: time.Hour}, {Which: certs.Authority, At: time.Unix(3e9, 0)}},
		Cluster: contract.Status{
			Role: "active", CannotPersist: true, Promotions: 2, Sync: true, InSync: []int{1},
			Peers: []contract.PeerStatus{{ID: 1, Reachable: true, Lag: &lag, LagSeconds: &lagS, SilentSeconds: &silent}, {ID: 2, Differs: []string{"--replication"}}},
		},
	}
	s.Counts.Granted[locktable.FromQueue] = 8
	s.Counts.Hold.Observe(time.Millisecond)
	s.Counts.Hold.Observe(2 * time.Hour)
	return s
}

func gather(t *testing.T, s snapshot) map[string]*dto.MetricFamily {
	t.Helper()
	families, err := newMetrics(func() snapshot { return s }).Gather()
	if err != nil {
		t.Fatal(err)
	}
	byName := map[string]*dto.MetricFamily{}
	for _, f := range families {
		byName[f.GetName()] = f
	}
	return byName
}

func TestLint(t *testing.T) {
	problems, err := testutil.GatherAndLint(newMetrics(full))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
}

// What the registry gives is what the rows say, and that is what the document
// says.
func TestDocument(t *testing.T) {
	all := full()
	families := gather(t, all)
	var table strings.Builder
	fmt.Fprint(&table, "| name | type | labels | meaning |\n| --- | --- | --- | --- |\n")
	known := map[string]bool{}
	for _, row := range metricsOf(&all) {
		known[row.name] = true
		fmt.Fprintf(&table, "| `%s` | %s | %s | %s |\n", row.name, row.typ, row.labels, row.help)
		f := families[row.name]
		if f == nil {
			t.Errorf("%s is described, and no scrape has it", row.name)
			continue
		}
		var labels []string
		for _, l := range f.Metric[0].Label {
			if l.GetName() != "how" { // see TestOldMetrics
				labels = append(labels, l.GetName())
			}
		}
		want := strings.FieldsFunc(row.labels, func(r rune) bool { return r == ',' || r == ' ' })
		slices.Sort(want)
		if !slices.Equal(labels, want) || strings.ToLower(f.GetType().String()) != row.typ || f.GetHelp() != row.help {
			t.Errorf("%s: %v with labels %v, %q; the row is %+v", row.name, f.GetType(), labels, f.GetHelp(), row)
		}
	}
	for name := range families {
		if !known[name] && !strings.HasPrefix(name, "go_") && !strings.HasPrefix(name, "process_") {
			t.Errorf("%s is not described", name)
		}
	}

	raw, err := os.ReadFile(document)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, ok := strings.Cut(string(raw), tableBegins)
	has, after, ok2 := strings.Cut(rest, tableEnds)
	if !ok || !ok2 {
		t.Fatalf("%s has no table between its marks", document)
	}
	if *rewrite {
		if err := os.WriteFile(document, []byte(before+tableBegins+table.String()+tableEnds+after), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if diff := cmp.Diff(table.String(), has); diff != "" {
		t.Errorf("the table of %s (-want +got); see the top of this file:\n%s", document, diff)
	}
}

func TestValues(t *testing.T) {
	families := gather(t, full())
	value := func(name string, labels ...string) float64 {
		t.Helper()
		for _, m := range families[name].GetMetric() {
			var has []string
			for _, l := range m.Label {
				has = append(has, l.GetValue())
			}
			if slices.Equal(has, labels) {
				return m.GetGauge().GetValue() + m.GetCounter().GetValue()
			}
		}
		t.Errorf("no %s %v", name, labels)
		return -1
	}
	for _, tc := range []struct {
		want   float64
		name   string
		labels []string
	}{
		{1, "stile_role", []string{"active"}},
		{0, "stile_role", []string{"standby"}},
		{60, "stile_epoch", nil},
		{3, "stile_connections", nil},
		{2, "stile_held_keys", nil},
		{1, "stile_waiters", nil},
		{3600, "stile_oldest_grant_seconds", nil},
		{90, "stile_oldest_waiter_seconds", nil},
		{60, "stile_table_scan_age_seconds", nil},
		{4, "stile_connections_on_hold", nil},
		{8, "stile_grants_total", []string{"queued"}},
		{0, "stile_grants_total", []string{"immediate"}},
		{9, "stile_refusals_total", []string{"not-held"}},
		{5, "stile_renewals_total", nil},
		{6, "stile_redirects_total", nil},
		{2, "stile_promotions_total", nil},
		{1, "stile_in_sync_standbys", nil},
		{1, "stile_peer_reachable", []string{"1"}},
		{0, "stile_peer_reachable", []string{"2"}},
		{0, "stile_peer_settings_differ", []string{"1"}},
		{1, "stile_peer_settings_differ", []string{"2"}},
		{2, "stile_reload_failed", nil},
		{1, "stile_cannot_persist", nil},
		{7, "stile_replication_lag_records", []string{"1"}},
		{0.25, "stile_replication_lag_seconds", []string{"1"}},
	} {
		if got := value(tc.name, tc.labels...); got != tc.want {
			t.Errorf("%s %v is %v, want %v", tc.name, tc.labels, got, tc.want)
		}
	}
	if n := len(families["stile_replication_lag_seconds"].Metric); n != 1 {
		t.Errorf("%d peers have a lag, want 1", n)
	}
	h := families["stile_hold_seconds"].Metric[0].Histogram
	if h.GetSampleCount() != 2 || h.GetSampleSum() != 7200.001 {
		t.Errorf("held %d times, %v s", h.GetSampleCount(), h.GetSampleSum())
	}
	for _, b := range h.Bucket {
		if want := map[bool]uint64{true: 1}[b.GetUpperBound() >= 0.001]; b.GetCumulativeCount() != want {
			t.Errorf("%d held for at most %v s, want %d", b.GetCumulativeCount(), b.GetUpperBound(), want)
		}
	}
}

// A node whose loop has ended has an empty cluster status: a scrape works all the
// same.
func TestScrapeAfterStop(t *testing.T) {
	s := full()
	s.Cluster = contract.Status{}
	gather(t, s)
}

// The alert StileNoStandbyInSync would page for each single node that has default settings.
func TestSingleNodeCountsNoStandbys(t *testing.T) {
	s := full()
	s.Cluster = contract.Status{Role: "active", Sync: true}
	if family := gather(t, s)["stile_in_sync_standbys"]; family != nil {
		t.Errorf("a node without peers reports %v", family)
	}
}
