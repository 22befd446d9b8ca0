package deploy

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

type rule struct {
	Alert, Expr, For    string
	Labels, Annotations map[string]string
}

func rules(t *testing.T) (all []rule) {
	t.Helper()
	var file struct{ Groups []struct{ Rules []rule } }
	if err := yaml.Unmarshal([]byte(read(t, "prometheus/alerts.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	for _, g := range file.Groups {
		all = append(all, g.Rules...)
	}
	return all
}

// Run the rules in an engine: a rule that parses may still never fire.
func TestRulesFire(t *testing.T) {
	all := rules(t)
	for _, tt := range []struct {
		alert, name string
		load        string // one sample a minute
		at          string
		fires       string // labels and value
	}{
		{"StileNoNodeServes", "one serves",
			`up{job="stile", instance="a"} 1x10
			up{job="stile", instance="b"} 1x10
			stile_serving{job="stile", instance="a"} 1x10
			stile_serving{job="stile", instance="b"} 0x10`, "10m", ""},
		{"StileNoNodeServes", "none serves",
			`up{job="stile", instance="a"} 1x10
			stile_serving{job="stile", instance="a"} 0x10`, "10m", `{job="stile"} 0`},
		{"StileNoNodeServes", "all are down",
			`up{job="stile", instance="a"} 1x5 0x5
			up{job="stile", instance="b"} 1x5 0x5
			stile_serving{job="stile", instance="a"} 1x5 stale
			stile_serving{job="stile", instance="b"} 0x5 stale`, "10m", `{job="stile"} 0`},
		{"StileNoNodeServes", "the one that serves is down",
			`up{job="stile", instance="a"} 1x5 0x5
			up{job="stile", instance="b"} 1x10
			stile_serving{job="stile", instance="a"} 1x5 stale
			stile_serving{job="stile", instance="b"} 0x10`, "10m", `{job="stile"} 0`},
		{"StileNoNodeServes", "one of two is down",
			`up{job="stile", instance="a"} 1x10
			up{job="stile", instance="b"} 0x10
			stile_serving{job="stile", instance="a"} 1x10`, "10m", ""},
		{"StileNoNodeServes", "nothing is scraped",
			`up{job="other"} 1x10`, "10m", `{job="stile"} 1`},
		{"StileNoNodeServes", "another job has no node",
			`up{job="stile", instance="a"} 1x10
			up{job="other", instance="a"} 0x10
			stile_serving{job="stile", instance="a"} 1x10`, "10m", ""},

		{"StileNodeDown", "one is down",
			`up{job="stile", instance="a"} 1x10
			up{job="stile", instance="b"} 0x10`, "10m", `{instance="b", job="stile"} 0`},

		{"StileReplicationLag", "between two peaks",
			`stile_replication_lag_seconds{job="stile", instance="a", peer="1"} 7 1 7 1 7 1`, "5m", `{instance="a", job="stile", peer="1"} 7`},
		{"StileReplicationLag", "caught up",
			`stile_replication_lag_seconds{job="stile", instance="a", peer="1"} 7 7 7 0 0 0`, "5m", ""},

		// Counters restart with the process, so they can't show a crash loop.
		{"StileRestartsOften", "a crash loop",
			`stile_start_time_seconds{job="stile", instance="a"} 100+90x60
			stile_start_time_seconds{job="stile", instance="b"} 100x60
			stile_promotions_total{job="stile", instance="a"} 1x60`, "60m", `{instance="a", job="stile"} 59`},
		{"StileRestartsOften", "with gaps",
			`stile_start_time_seconds{job="stile", instance="a"} 1x9 stale _x4 2x9 stale _x4 3x9 stale _x4 4x9 stale _x4 5x9`, "65m", `{instance="a", job="stile"} 4`},
		{"StileRestartsOften", "an upgrade",
			`stile_start_time_seconds{job="stile", instance="a"} 100x30 200x30
			stile_start_time_seconds{job="stile", instance="b"} 100x20 200x40`, "60m", ""},
		{"StileRoleChangesOften", "to and fro",
			`stile_promotions_total{job="stile", instance="a"} 0+0.1x120
			stile_promotions_total{job="stile", instance="b"} 0+0.1x120`, "120m", `{job="stile"} 12`},
		{"StileRoleChangesOften", "a failover",
			`stile_promotions_total{job="stile", instance="a"} 1x120
			stile_promotions_total{job="stile", instance="b"} 0x60 1x60`, "120m", ""},

		{"StileCertificateExpiresSoon", "in ten days and in twenty",
			`stile_certificate_expiry_timestamp_seconds{job="stile", instance="a", certificate="node"} 864000x10
			stile_certificate_expiry_timestamp_seconds{job="stile", instance="a", certificate="authority"} 1728000x10
			stile_certificate_lifetime_seconds{job="stile", instance="a", certificate="node"} 31536000x10
			stile_certificate_lifetime_seconds{job="stile", instance="a", certificate="authority"} 31536000x10`, "10m",
			`{certificate="node", instance="a", job="stile"} 863400`},
		{"StileCertificateExpires", "in ten days", `stile_certificate_expiry_timestamp_seconds{certificate="node"} 864000x10
			stile_certificate_lifetime_seconds{certificate="node"} 31536000x10`, "10m", ""},
		{"StileCertificateExpires", "it has ended", `stile_certificate_expiry_timestamp_seconds{certificate="node"} 60x10
			stile_certificate_lifetime_seconds{certificate="node"} 31536000x10`, "10m", `{certificate="node"} -540`},
		{"StileCertificateExpiresSoon", "5 and 4 hours of a day, and 20 days of a year",
			`stile_certificate_expiry_timestamp_seconds{instance="a"} 18600x10
			stile_certificate_lifetime_seconds{instance="a"} 86400x10
			stile_certificate_expiry_timestamp_seconds{instance="b"} 15000x10
			stile_certificate_lifetime_seconds{instance="b"} 86400x10
			stile_certificate_expiry_timestamp_seconds{instance="c"} 1728600x10
			stile_certificate_lifetime_seconds{instance="c"} 31536000x10`, "10m", `{instance="b"} 14400`},
		{"StileCertificateExpires", "3 and 2 hours of a day",
			`stile_certificate_expiry_timestamp_seconds{instance="a"} 11400x10
			stile_certificate_lifetime_seconds{instance="a"} 86400x10
			stile_certificate_expiry_timestamp_seconds{instance="b"} 7800x10
			stile_certificate_lifetime_seconds{instance="b"} 86400x10`, "10m", `{instance="b"} 7200`},
		{"StileJobRunsLong", "a long job, its copy on a standby, and a short job",
			`stile_oldest_job_seconds{instance="a"} 4000x10
			stile_oldest_job_seconds{instance="b"} 4000x10
			stile_oldest_job_seconds{instance="c"} 3000x10
			stile_serving{instance="a"} 1x10
			stile_serving{instance="b"} 0x10
			stile_serving{instance="c"} 1x10`, "10m", `{instance="a"} 4000`},
		{"StileWaitersPileUp", "an hourly job hangs",
			`stile_waiters{instance="a"} 0x89 1x59 2x59 3x30
			stile_oldest_waiter_seconds{instance="a"} 9000x240
			stile_serving{instance="a"} 1x240`, "240m", `{instance="a"} 9000`},
		{"StileWaitersPileUp", "a leader gets more candidates",
			`stile_waiters{instance="a"} 2x150 9x90
			stile_oldest_waiter_seconds{instance="a"} 9000x240
			stile_serving{instance="a"} 1x240`, "240m", ""},
		{"StilePeerSettingsDiffer", "one of two differs",
			`stile_peer_settings_differ{instance="a", peer="1"} 0x20
			stile_peer_settings_differ{instance="a", peer="2"} 0x5 1x15`, "15m", `{instance="a", peer="2"} 1`},
		{"StileReloadFailed", "a reload fails", `stile_reload_failed{instance="a"} 0x5 2x5`, "10m", `{instance="a"} 2`},
		{"StileReloadFailed", "and then succeeds", `stile_reload_failed{instance="a"} 0x2 2x5 0x5`, "10m", ""},
		{"StileLogLinesDropped", "lines are lost", `stile_log_lines_dropped_total{instance="a"} 0x5 50x5`, "10m", `{instance="a"} 50`},
		{"StileAuditLinesDropped", "lines are lost", `stile_audit_lines_dropped_total{instance="a"} 0x5 50x5`, "10m", `{instance="a"} 50`},
		{"StileAuditLinesDropped", "long ago", `stile_audit_lines_dropped_total{instance="a"} 0x5 50x25`, "30m", ""},

		{"StileQuotaNearlyUsedUp", "one alert for all nodes",
			`stile_account_quota_used_ratio{job="stile", instance="a", account="billing", quota="max-held"} 0.95x10
			stile_account_quota_used_ratio{job="stile", instance="b", account="billing", quota="max-held"} 0.91x10
			stile_account_quota_used_ratio{job="stile", instance="a", account="billing", quota="max-waiting"} 0.1x10`, "10m",
			`{account="billing", job="stile", quota="max-held"} 0.95`},
		{"StileQuotaNearlyUsedUp", "the copy of a standby does not add to it",
			`stile_account_quota_used_ratio{job="stile", instance="a", account="billing", quota="max-held"} 0.6x10
			stile_account_quota_used_ratio{job="stile", instance="b", account="billing", quota="max-held"} 0.6x10`, "10m", ""},
		{"StileOverQuota", "one is over its quota, another asks for a wrong key",
			`stile_account_refusals_total{job="stile", instance="a", account="billing", code="over-quota"} 0x5 7x5
			stile_account_refusals_total{job="stile", instance="a", account="shop", code="over-quota"} 3x10
			stile_account_refusals_total{job="stile", instance="a", account="shop", code="forbidden"} 0+5x10`, "10m", `{account="billing", job="stile"} 7`},
	} {
		t.Run(tt.alert+"/"+tt.name, func(t *testing.T) {
			i := slices.IndexFunc(all, func(r rule) bool { return r.Alert == tt.alert })
			if i < 0 {
				t.Fatalf("there is no alert %s", tt.alert)
			}
			var series []object
			for line := range strings.Lines(tt.load) {
				name, values, _ := strings.Cut(strings.TrimSpace(line), "} ")
				series = append(series, object{"series": name + "}", "values": values})
			}
			query := object{"expr": all[i].Expr, "eval_time": tt.at}
			if labels, value, fires := strings.Cut(tt.fires, "} "); fires {
				// Within 2 %, because a range has one sample more before Prometheus 3.
				query["expr"] = fmt.Sprintf("abs((%s) - %s) <= bool scalar(abs(vector(%[2]s))) / 50", all[i].Expr, value)
				query["exp_samples"] = []object{{"labels": labels + "}", "value": 1}}
			}
			output(t, "promtool", "test", "rules", yamlFile(t, object{
				"tests": []object{{"interval": "1m", "input_series": series, "promql_expr_test": []object{query}}},
			}))
		})
	}
}
