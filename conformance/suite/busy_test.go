package suite

import (
	"strings"
	"testing"
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/internal/stalled"
	"github.com/stile-lock/stile/conformance/report"
)

// onBusyMachine runs one @timed scenario whose every attempt is late, and returns what the terminal shows of it.
func onBusyMachine(t *testing.T, step func(*World) error) (result *report.Scenario, attempts int, shown string) {
	t.Helper()
	const feature = `Feature: x
  Rule: 1.1 One
    @S-1.1-busy @core @must @timed
    Scenario: busy
      Then the step
`
	half := small(feature, func(sc *godog.ScenarioContext, w *World) {
		sc.Step(`^the step$`, func() error {
			attempts++
			w.late(2 * time.Hour)
			return step(w)
		})
	})
	var out strings.Builder
	run, err := Run(t.Context(), half, Config{SleepOff: time.Hour, Done: report.NewTerminal(&out, false).Done})
	if err != nil {
		t.Fatal(err)
	}
	return run.Scenarios[0], attempts, out.String()
}

func TestAPassCountsOnABusyMachine(t *testing.T) {
	for name, step := range map[string]func(*World) error{
		"time is not its subject":   func(*World) error { return nil },
		"it had more time to spare": func(w *World) error { w.NotEarlyBy(3 * time.Hour); return nil },
	} {
		result, attempts, _ := onBusyMachine(t, step)
		if result.Outcome != report.Passed || attempts != 1 {
			t.Errorf("%s: %s after %d attempts", name, result.Outcome, attempts)
		}
	}
}

func TestTwoHoldersAreNotForgiven(t *testing.T) {
	var stalled time.Duration
	result, attempts, shown := onBusyMachine(t, func(w *World) error {
		stalled = w.Stalled()
		return w.Unsafe("a timeout", "a grant")
	})
	if result.Outcome != report.Failed || attempts != 1 || !strings.Contains(shown, "seen a grant") {
		t.Errorf("%s after %d attempts:\n%s", result.Outcome, attempts, shown)
	}
	if stalled != 2*time.Hour {
		t.Errorf("the step was told of a stall of %v", stalled)
	}
}

func TestAStallExcusesOnlyADelayOfItsOwnSize(t *testing.T) {
	for delay, want := range map[time.Duration]report.Outcome{3 * time.Hour: report.NotJudged, 100 * time.Hour: report.Failed} {
		result, _, _ := onBusyMachine(t, func(w *World) error { return stalled.Overdue(delay, w.Fail("an answer", "none")) })
		if result.Outcome != want {
			t.Errorf("after a stall of 2h, a delay of %v is %s", delay, result.Outcome)
		}
	}
}

func TestADiscardedFailureShowsWhatWasSeen(t *testing.T) {
	result, _, shown := onBusyMachine(t, func(w *World) error { return w.Fail("a grant", "a timeout") })
	if result.Outcome != report.NotJudged {
		t.Error(result.Outcome)
	}
	for _, want := range []string{"at   Then the step", "too busy", "expected a grant", "seen a timeout"} {
		if !strings.Contains(shown, want) {
			t.Errorf("the report lacks %q:\n%s", want, shown)
		}
	}
}
