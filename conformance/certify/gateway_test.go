package certify

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/features"
)

// notForHTTP has the client scenarios that don't apply to a node that passes on requests over HTTP
// (SPEC.md 18.5), by reason. Any other scenario must pass, a new one too.
var notForHTTP = map[string]string{
	"the node knows the active node from its cluster, and connects when a request needs it": `
		13.1-* 13.2-* 13.3-idle 13.4-cycle 13.4-two-connections 13.4-only-acquires 13.4-keeps-do-not-move-it 13.4-down-is-left-out
		13.4-cancel-goes-home 13.5-* 13.7-mute-address 13.7-dial-limit 13.7-lists-addresses 13.8-unlisted* 13.9-*`,
	"a connection has one request at a time, and a request has one connection at a time": `
		2.1-together 3.2-other-order 3.2-every-kind 9.9-* 13.10-elsewhere 13.10-late-answer 13.10-superseded-by-pending 13.10-released-grant
		13.13-duplicate* 13.17-*`,
	"the active node is a stiled, which has these profiles or refuses the request itself": `
		10.2-core-only 10.2-no-* 13.3-unknown-op-is-a-pong 13.6-late-grant* 13.11-slow-grant 13.11-wait-without-pings 13.11-asks-again
		13.11-nothing-left 13.11-other-connections 13.14-lost 13.20-unsupported`,
	"the caller has the clock for its limit, and asks another node after 2 s or a refusal": `
		13.6-own-clock* 13.7-goes-on 13.7-gives-up 13.7-all-refuse 13.7-never-beyond-the-limit 13.7-wait-over 13.7-retry-* 13.7-held-is-not-queued
		13.8-wait-over 13.12-still-owed 13.13-misfit/limit`,
	"the first copies come sooner than 200 ms, as a standby learns of a failover at once": `13.6-cancel-pace 13.12-pace`,
	"it settles the nonce by a request without a wait, which needs no cancel":             `13.6-cancel-after-timeout 13.6-lost-request`,
	"the node remembers no renewal, so the caller always renews with the same lease": `
		13.11-shorter-keep 13.11-unanswered-* 13.11-capped 13.11-two-keeps 13.11-history 13.11-one-lowered/when-sent`,
	"it is left to the caller": `13.11-keep-too-late 13.11-release* 13.15-secret 13.18-* 13.20-watch* 13.21-* 13.22-* 13.23-* 13.31-*`,
}

// scenariosForHTTP returns the ids of the scenarios that apply.
func scenariosForHTTP(t *testing.T) (ids []string) {
	t.Helper()
	all, err := suite.Scenarios(features.Client())
	if err != nil {
		t.Fatal(err)
	}
	all = slices.DeleteFunc(all, func(s *suite.Scenario) bool {
		return slices.ContainsFunc([]string{"fast_release", "exit", "limits", "fork", "block", "forget", "needs-renew", "needs-enter"}, s.Has)
	})
	for _, s := range all {
		ids = append(ids, s.ID)
	}
	for _, patterns := range notForHTTP {
		for pattern := range strings.FieldsSeq(patterns) {
			before := len(ids)
			ids = slices.DeleteFunc(ids, func(id string) bool {
				scenario, _ := path.Match("C-"+pattern, id)
				example, _ := path.Match("C-"+pattern+"/*", id)
				return scenario || example
			})
			if len(ids) == before {
				t.Errorf("no scenario is left for %s", pattern)
			}
		}
	}
	return ids
}

// judgeHTTP runs scenarios through the HTTP server, and returns those for which the machine was too busy.
func judgeHTTP(t *testing.T, turn sync.Locker, suite, testee string, ids []string) (busy []string) {
	t.Helper()
	turn.Lock()
	defer turn.Unlock()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	file := filepath.Join(t.TempDir(), "results.json")
	out, _ := exec.CommandContext(ctx, suite, "client", "--testee", testee, "--certificate", file, "--tags", strings.Join(ids, ",")).CombinedOutput()
	var got report.Certificate
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &got)
	}
	if err != nil || len(got.Results) != len(ids) {
		t.Fatalf("%d results for %d scenarios: %v\n%s", len(got.Results), len(ids), err, out)
	}
	for _, r := range got.Results {
		switch {
		case r.Outcome == report.Passed:
		case r.Outcome == report.NotJudged && tooBusy(r.Text):
			busy = append(busy, r.ID)
		default:
			t.Errorf("%s: %s: %s", r.ID, r.Outcome, r.Text)
		}
	}
	return busy
}

func certifyHTTPAsClient(t *testing.T, suite string) {
	testee, ids := program(t, "server/internal/serving/httplocks/testee"), scenariosForHTTP(t)
	t.Logf("%d scenarios apply", len(ids))
	busy := judgeHTTP(t, machine.RLocker(), suite, testee, ids)
	for again := 0; again < 2 && len(busy) > 0; again++ {
		busy = judgeHTTP(t, &machine, suite, testee, busy)
	}
	if len(busy) > 0 {
		t.Errorf("no verdict after three runs: this machine is too busy to keep the time for %v", busy)
	}
}
