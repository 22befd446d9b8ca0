package client

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/internal/overlap"
	"github.com/stile-lock/stile/conformance/internal/tcp"
	"github.com/stile-lock/stile/conformance/report"
	steps "github.com/stile-lock/stile/conformance/steps/client"
	"github.com/stile-lock/stile/conformance/suite"
)

// A stall can explain a late report of a loss. It can't explain a lock that outlasts its lease, or a release under running work.
func TestOnlyAFailureThatAStallCanExplainIsRepeated(t *testing.T) {
	for _, c := range []struct {
		mutant, scenario string
		repeated         bool
	}{
		{"redirect-renews", "C-13.32-renewal-fails/moved", false},
		{"releases-the-unanswered", "C-13.32-renewal-fails/unanswered", false},
		{"close-releases", "C-13.31-renewed", false},
		{"lease-counted-from-the-read", "C-13.11-slow-grant", false},
		{"keep-counted-from-the-read", "C-13.11-keep-counts-from-its-sending", false},
		{"lease-as-asked", "C-13.11-granted-lease", false},
		{"keep-as-asked", "C-13.11-kept-lease", false},
		{"one-timer", "C-13.11-each-lock/all-held", true},
		{"close-stops-timers", "C-13.31-held", true},
	} {
		check := func(t *testing.T) {
			t.Helper()
			m := Mutants[slices.IndexFunc(Mutants, func(m Mutant) bool { return m.Name == c.mutant })]
			run, err := suite.Run(t.Context(), steps.Half(Program(m.Name, m.Faults)), suite.Config{Tags: c.scenario, SleepOff: time.Hour})
			if err != nil {
				t.Fatal(err)
			}
			s := run.Scenarios[0]
			repeated := len(s.Attempts) > 0
			if s.Outcome != report.Failed || repeated != c.repeated {
				t.Errorf("%s: %s after the attempts %q, want a failure with repeated = %v", s.ID, s.Outcome, s.Attempts, c.repeated)
			}
		}
		t.Run(c.mutant, func(t *testing.T) {
			if !tcp.Simulated() {
				check(t)
				return
			}
			synctest.Test(t, func(t *testing.T) {
				check(t)
				time.Sleep(time.Minute) // A bubble must outlast the client's goroutines.
			})
		})
	}
}

// neverBlamed checks after each step that a failure there would not be final, as it must not be for a correct client.
func neverBlamed(t *testing.T, half suite.Half) suite.Half {
	t.Helper()
	register := half.Register
	half.Register = func(sc *godog.ScenarioContext, w *suite.World) {
		register(sc, w)
		sc.StepContext().After(func(ctx context.Context, step *godog.Step, _ godog.StepResultStatus, _ error) (context.Context, error) {
			if overlap.ProvenOfClient(w.Transcript()) {
				t.Errorf("%s: the transcript proves two holders after the step %q", w.Scenario.ID, step.Text)
			}
			return ctx, nil
		})
	}
	return half
}
