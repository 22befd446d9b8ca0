package deploy

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// One incident raises one alert. Node a is active, and b and c are its peers 1 and 2.
func TestAlertsOfAnIncident(t *testing.T) {
	var all []string
	for _, r := range rules(t) {
		all = append(all, fmt.Sprintf(`count by (alert) (label_replace(%s, "alert", %q, "", ""))`, r.Expr, r.Alert))
	}
	var tests []object
	for _, incident := range []struct {
		name   string
		values map[string]int // instead of those of a healthy cluster; -1: absent
		alerts []string
	}{
		{"none", nil, nil},
		{"c is dead", map[string]int{"up c": 0, "stile_peer_reachable a 2": 0, "stile_peer_reachable b 2": 0,
			"stile_problems a": 1, "stile_problems b": 1, "stile_replication_lag_seconds a 2": 60}, []string{"StileNodeDown"}},
		{"c is dead, and a has another problem", map[string]int{"up c": 0, "stile_peer_reachable a 2": 0,
			"stile_problems a": 2}, []string{"StileNodeDown", "StileProblem"}},
		{"b and c are dead", map[string]int{"up b": 0, "up c": 0, "stile_peer_reachable a 1": 0, "stile_peer_reachable a 2": 0,
			"stile_problems a": 3}, []string{"StileNodeDown"}},
		{"b is left as a standby without a majority", map[string]int{"up c": 0, "stile_peer_reachable b 0": 0, "stile_peer_reachable b 2": 0,
			"stile_problems b": 3}, []string{"StileNodeDown", "StilePeerUnreachable", "StileProblem"}},
		{"c is no target any more", map[string]int{"up c": -1, "stile_peer_reachable a 2": 0, "stile_problems a": 1}, []string{"StilePeerUnreachable"}},
		{"a can't reach c", map[string]int{"stile_peer_reachable a 2": 0, "stile_problems a": 1}, []string{"StilePeerUnreachable"}},
		{"a and b are cut off from each other, and c can't be scraped", map[string]int{"up c": 0, "stile_peer_reachable a 1": 0,
			"stile_peer_reachable b 0": 0}, []string{"StileNodeDown", "StilePeerUnreachable"}},
		{"c lags", map[string]int{"stile_replication_lag_seconds a 2": 60}, []string{"StileReplicationLag"}},
		{"a has a problem", map[string]int{"stile_problems a": 1}, []string{"StileProblem"}},
	} {
		values := map[string]int{
			"up a": 1, "up b": 1, "up c": 1, "stile_serving a": 1, "stile_role a": 1, "stile_role b": 0, "stile_stopping a": 0, "stile_stopping b": 0,
			"stile_peer_reachable a 1": 1, "stile_peer_reachable a 2": 1, "stile_peer_reachable b 0": 1, "stile_peer_reachable b 2": 1,
		}
		maps.Copy(values, incident.values)
		var series, firing []object
		for name, value := range values {
			if value >= 0 {
				series = append(series, object{"series": seriesOf(strings.Fields(name)), "values": fmt.Sprintf("%dx10", value)})
			}
		}
		for _, alert := range incident.alerts {
			firing = append(firing, object{"labels": fmt.Sprintf("{alert=%q}", alert), "value": 1})
		}
		query := object{"expr": "(" + strings.Join(all, " or ") + ") > bool 0", "eval_time": "10m", "exp_samples": firing}
		tests = append(tests, object{"name": incident.name, "interval": "1m", "input_series": series, "promql_expr_test": []object{query}})
	}
	output(t, "promtool", "test", "rules", yamlFile(t, object{"tests": tests}))
}

// seriesOf takes the name of a metric, its instance, and an optional peer.
func seriesOf(parts []string) string {
	labels := fmt.Sprintf(`job="stile", instance=%q`, parts[1])
	if len(parts) > 2 {
		labels += fmt.Sprintf(", peer=%q", parts[2])
	}
	if parts[0] == "stile_role" {
		labels += `, role="active"`
	}
	return parts[0] + "{" + labels + "}"
}

func TestManualListsTheAlerts(t *testing.T) {
	var want, got []string
	for _, r := range rules(t) {
		want = append(want, strings.Join([]string{r.Alert, r.Labels["severity"], cmp.Or(r.For, "0s")}, " "))
	}
	row := regexp.MustCompile("(?m)^\\| `(Stile\\w+)` \\| (\\w+) \\| (\\w+) \\| .+\\. \\|$")
	for _, cells := range row.FindAllStringSubmatch(read(t, "../../docs/monitoring.md"), -1) {
		got = append(got, strings.Join(cells[1:], " "))
	}
	if !slices.Equal(got, want) {
		t.Errorf("docs/monitoring.md lists\n%s\nand alerts.yaml has\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
