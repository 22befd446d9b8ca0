package client

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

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
