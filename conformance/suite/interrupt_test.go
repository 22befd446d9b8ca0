package suite

import (
	"context"
	"testing"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/report"
)

func TestAnInterruptIsNotTheTargetsFault(t *testing.T) {
	const feature = `Feature: x
  Rule: 1.1 One
    @S-1.1-dials @core @must
    Scenario: dials
      Given a dial that is interrupted
`
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	half := small(feature, func(sc *godog.ScenarioContext, w *World) {
		sc.Step(`^a dial that is interrupted$`, func() error {
			interrupt()
			return w.Fail("a connection", "operation was canceled")
		})
	})
	run, err := Run(ctx, half, Config{})
	if err != nil {
		t.Fatal(err)
	}
	if run.Verdict() != report.CouldNotJudge {
		t.Error(run.Verdict(), outcomesOf(run))
	}
}
