package suite

import (
	"context"
	"io/fs"
	"regexp"
	"sync"
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/report"
)

// Half is one part of the suite: its feature files, the steps they are made
// of, and the target they judge.
type Half struct {
	Name  string // server, client or cluster
	Title string // what is certified: "a live server"
	FS    fs.FS  // with *.feature files

	// Prepare is called once, before the scenarios, with a context that ends
	// when the run is interrupted. An error means that nothing can be judged.
	Prepare func(context.Context) (Target, error)

	// Register adds the steps of one scenario that is about to run. Whatever
	// state they share is made here: nothing is shared between scenarios.
	Register func(*godog.ScenarioContext, *World)

	// Close is called once, after the last scenario.
	Close func() error

	// TimeLimit is how long a scenario may take before it is stopped and
	// fails; a minute if 0.
	TimeLimit time.Duration

	// InOrder runs the scenarios in the order of the feature file, one after
	// the other.
	InOrder bool

	// Concurrency is how many scenarios run at once unless the user says
	// otherwise; 1 if 0.
	Concurrency int

	// SlowStart says that each scenario starts a program, and calls
	// [World.Started] when it runs. Only half of the cores start programs: two
	// dozen interpreters at once would delay the timers of every scenario.
	SlowStart bool

	// Rounds is how often scenarios that a stall of the machine spoiled are
	// repeated side by side, before the rest is repeated one at a time.
	Rounds int
}

// Target is the result of Prepare.
type Target struct {
	report.Target

	// Judged lists the profiles to judge by default, usually those that the target
	// lists.
	Judged []string

	// Missing maps the X of a tag @needs-X to the reason why it can't be judged in
	// this run, such as "secret" to "no --secret-file was given".
	Missing map[string]string

	// Absent is like Missing, for optional features. Their scenarios are left out, and
	// don't prevent a certificate.
	Absent map[string]string

	// Has maps the X of a tag @without-X to true if the target does have X: a
	// scenario of targets without X does not apply then, and is left out.
	Has map[string]bool
}

var expressions sync.Map

// Expression compiles the regular expression of a step, once. Each scenario registers all
// steps, which would otherwise take a third of the processor time. It panics at a bad one.
func Expression(text string) *regexp.Regexp {
	e, ok := expressions.Load(text)
	if !ok {
		e, _ = expressions.LoadOrStore(text, regexp.MustCompile(text))
	}
	return e.(*regexp.Regexp)
}
