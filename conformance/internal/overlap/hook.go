package overlap

import (
	"context"
	"errors"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/suite"
)

// Watch makes the failure of a step final if proven finds two holders in the transcript.
func Watch(sc *godog.ScenarioContext, w *suite.World, proven func([]report.Event) bool) {
	sc.StepContext().After(func(ctx context.Context, _ *godog.Step, _ godog.StepResultStatus, err error) (context.Context, error) {
		failure, failed := errors.AsType[*report.Failure](err)
		if failed && proven(w.Transcript()) {
			w.Fault(w.Unsafe(failure.Expected, failure.Seen))
		}
		return ctx, nil
	})
}
