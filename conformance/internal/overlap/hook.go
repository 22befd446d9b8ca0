package overlap

import (
	"context"
	"errors"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/suite"
)

// Watch makes the failure of a step final if the transcript proves two holders, unless the target may have them.
func Watch(sc *godog.ScenarioContext, w *suite.World, isAllowed func() bool) {
	sc.StepContext().After(func(ctx context.Context, _ *godog.Step, _ godog.StepResultStatus, err error) (context.Context, error) {
		failure, failed := errors.AsType[*report.Failure](err)
		if failed && !isAllowed() && Proven(w.Transcript()) {
			w.Fault(w.Unsafe(failure.Expected, failure.Seen))
		}
		return ctx, nil
	})
}
