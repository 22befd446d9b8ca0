package suite

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/internal/stalled"
	"github.com/stile-lock/stile/conformance/report"
)

// Godog returns a copy of a godog test suite that also has the half's feature files and steps. The test suite keeps its
// own feature files, steps, hooks and options, but it is always strict, so an undefined step fails. Run the result once.
//
// Godog calls the half's Prepare. An error means that no scenario can run, for example because the server is unreachable,
// or because the tags select nothing.
//
// The half's scenarios that don't apply to the target are skipped, and so is the rest of a @should scenario that has
// failed. The run ends with a list of these scenarios and the reasons on stderr. A scenario that can't be judged fails.
// Unlike [Run], godog repeats no scenario, so a busy machine can fail a @timed scenario.
//
// Your own scenarios need no tags, and are never skipped. The tag @alone keeps other scenarios from running beside them.
// A step of your own that needs the real name of a key gets it from [World.Key]: add that step in the half's Register.
func Godog(half Half, tests godog.TestSuite) (godog.TestSuite, error) {
	options := godog.Options{Format: "pretty"}
	if tests.Options != nil {
		options = *tests.Options
	}
	options.Strict = true
	if options.DefaultContext == nil {
		options.DefaultContext = context.Background()
	}
	if half.InOrder {
		options.Randomize, options.Concurrency = 0, 1
	}
	scenarios, err := addFeatures(&options, half)
	if err != nil {
		return godog.TestSuite{}, err
	}
	err = checkSelection(options, scenarios)
	if err != nil {
		return godog.TestSuite{}, err
	}
	g := &godogRun{
		half: half, scenarios: scenarios, id: randomID(), skipped: map[string][]string{},
		starting: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
	}
	g.target, err = half.Prepare(options.DefaultContext)
	if err == nil && len(g.target.Judged) == 0 {
		err = errors.New("the target lists no profile that has scenarios here")
	}
	if err != nil {
		g.end()
		return godog.TestSuite{}, err
	}
	return godog.TestSuite{
		Name: tests.Name, Options: &options,
		TestSuiteInitializer: func(tc *godog.TestSuiteContext) {
			if tests.TestSuiteInitializer != nil {
				tests.TestSuiteInitializer(tc)
			}
			tc.AfterSuite(g.end)
		},
		ScenarioInitializer: func(sc *godog.ScenarioContext) {
			g.register(sc)
			if tests.ScenarioInitializer != nil {
				tests.ScenarioInitializer(sc)
			}
		},
	}, nil
}

// godogRun is what the scenarios of a test suite from Godog share.
type godogRun struct {
	half      Half
	target    Target
	scenarios map[string]*Scenario // the half's, by file and line
	id        string
	begun     atomic.Int64 // scenarios, for the prefixes of their keys

	running  sync.RWMutex  // held exclusively by an @alone scenario, and shared by all others
	starting chan struct{} // one entry for each scenario that is starting its program

	mu      sync.Mutex
	skipped map[string][]string // ids, by reason
}

func (g *godogRun) register(sc *godog.ScenarioContext) {
	s := &godogScenario{run: g, w: &World{Target: g.target, Seed: 1, Started: func() {}}}
	sc.Before(s.before)
	sc.StepContext().After(s.afterStep)
	sc.After(s.after)
	g.half.Register(sc, s.w)
}

// whySkipped is why one of the half's scenarios doesn't apply to the target, or "".
func (g *godogRun) whySkipped(s *Scenario) string {
	if !slices.ContainsFunc(g.target.Judged, s.belongsTo) {
		return "the profile " + s.Profile + " is not judged"
	}
	for _, x := range s.Needs() {
		if g.target.Missing[x] != "" {
			return g.target.Missing[x]
		}
	}
	return leftOut(s, g.target)
}

// skip records the reason, for which godog has no place.
func (g *godogRun) skip(s *Scenario, reason string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.skipped[reason] = append(g.skipped[reason], s.ID)
	return godog.ErrSkip
}

// end writes to stderr, because stdout may have a formatter's XML or JSON.
func (g *godogRun) end() {
	if len(g.skipped) > 0 {
		fmt.Fprintln(os.Stderr, "\nThese scenarios were skipped, although godog counts them as passed:")
	}
	for _, reason := range slices.Sorted(maps.Keys(g.skipped)) {
		ids := slices.Sorted(slices.Values(g.skipped[reason]))
		fmt.Fprintf(os.Stderr, "  %s\n      %s\n", reason, strings.Join(ids, " "))
	}
	if g.half.Close == nil {
		return
	}
	err := g.half.Close()
	if err != nil {
		fmt.Fprintln(os.Stderr, "The suite could not clean up:", err)
	}
}

// godogScenario has the hooks of one scenario.
type godogScenario struct {
	run   *godogRun
	w     *World // without a Scenario if the scenario is skipped
	lock  sync.Locker
	stop  context.CancelFunc
	watch *watch // only of a @timed scenario
	late  *lateness
}

func (s *godogScenario) before(ctx context.Context, pickle *godog.Scenario) (context.Context, error) {
	g, w := s.run, s.w
	scenario := g.scenarios[at(pickle.Uri, pickle.Location.Line)]
	if scenario == nil {
		scenario = usersScenario(pickle)
	} else if reason := g.whySkipped(scenario); reason != "" {
		return ctx, g.skip(scenario, reason)
	}
	s.lock = g.running.RLocker()
	if scenario.Has("alone") {
		s.lock = &g.running
	}
	s.lock.Lock()
	s.stop = w.begin(ctx, g.half, scenario, g.starting)
	w.Prefix = fmt.Sprintf("conformance/%s/%d/", g.id, g.begun.Add(1))
	if scenario.Has("timed") {
		s.watch = startWatch(w.ctx)
		s.late, w.late = s.watch.begin(), s.watch.saw
	}
	return ctx, nil
}

// afterStep returns an error that godog puts in front of the step's own error.
func (s *godogScenario) afterStep(ctx context.Context, _ *godog.Step, status godog.StepResultStatus, err error) (context.Context, error) {
	if s.w.Scenario == nil || status == godog.StepSkipped {
		return ctx, nil
	}
	fault := s.w.faulted()
	if fault != nil {
		return ctx, errors.Join(s.failed(fault), fault)
	}
	if status == godog.StepFailed {
		return ctx, s.failed(err)
	}
	return ctx, nil
}

// failed names the scenario by its id, which godog's formatters don't show. It skips a recommendation instead.
func (s *godogScenario) failed(err error) error {
	scenario := s.w.Scenario
	if scenario.Profile == "" {
		return nil // the user's own
	}
	wrongTarget := errors.As(err, new(*report.Failure))
	if wrongTarget && !scenario.Must && !isUnsafe(err) {
		return s.run.skip(scenario, "advice: "+strings.ReplaceAll(err.Error(), "\n    ", ", "))
	}
	if s.watch != nil && !isUnsafe(err) {
		stall := s.watch.end(s.late)
		if stall > SleepOff && stalled.Explains(s.late.total, err) {
			return fmt.Errorf("%s failed while this machine stalled for %d ms", scenario.ID, stall.Milliseconds())
		}
	}
	return errors.New(scenario.ID + " failed")
}

// after reports a fault that arrives during the cleanup.
func (s *godogScenario) after(ctx context.Context, _ *godog.Scenario, err error) (context.Context, error) {
	if s.w.Scenario == nil {
		return ctx, nil
	}
	defer s.lock.Unlock()
	defer s.stop()
	reported := err != nil || s.w.faulted() != nil
	s.w.Started()
	s.w.cleanup()
	fault := s.w.faulted()
	if fault == nil || reported {
		return ctx, nil
	}
	return ctx, errors.Join(s.failed(fault), fault)
}

// usersScenario describes a scenario of the user's own, which has no id and no profile.
func usersScenario(pickle *godog.Scenario) *Scenario {
	s := &Scenario{ID: pickle.Name, Name: pickle.Name, File: pickle.Uri, Line: pickle.Location.Line, Must: true}
	for _, tag := range pickle.Tags {
		s.Tags = append(s.Tags, strings.TrimPrefix(tag.Name, "@"))
	}
	for _, step := range pickle.Steps {
		s.Steps = append(s.Steps, report.Step{Text: step.Text})
	}
	return s
}
