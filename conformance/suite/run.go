package suite

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/internal/stalled"
	"github.com/stile-lock/stile/conformance/report"
)

// CurrentVersion returns the version of the suite. Every change of a feature file needs a new one.
func CurrentVersion() string { return "1.17.0" }

// Config says what to run and how.
type Config struct {
	// Software is what the user calls the target, for the reports.
	Software string
	// Profiles are those to judge; the target's own if empty.
	Profiles []string
	// Tags chooses among their scenarios: commas stand for "or", && for "and",
	// ~ for "not", as in "@core && ~@timed,@S-3.2-fifo".
	Tags string
	// Seed orders the scenarios; random if 0.
	Seed int64
	// Concurrency is how many run at once; the half's own if 0.
	Concurrency int
	// Ledger lists known failures; nil for none.
	Ledger *Ledger

	// GiveUp ends the run if nearly all of the first scenarios fail, because their
	// timeouts add up to minutes.
	GiveUp bool

	// SleepOff replaces the constant of the same name, for tests of the suite
	// itself on machines that others use, too. Nothing else sets it.
	SleepOff time.Duration

	// Begin is called before the first scenario, Done after each. Both may be
	// nil. Done may be called by several goroutines, one at a time.
	Begin func(*report.Run)
	Done  func(*report.Scenario)
}

// Run judges the half's target. The error says why nothing could be judged;
// what the target does wrong is in the run.
func Run(ctx context.Context, half Half, config Config) (*report.Run, error) {
	all, err := Scenarios(half.FS)
	if err != nil {
		return nil, err
	}
	if problems := lint(all); len(problems) > 0 {
		return nil, fmt.Errorf("the feature files are malformed:\n%s", strings.Join(problems, "\n"))
	}
	if config.Ledger != nil {
		if err := config.Ledger.Check(all); err != nil {
			return nil, err
		}
	}
	if err := CheckTags(config.Tags); err != nil {
		return nil, err
	}
	for _, p := range config.Profiles {
		if !slices.Contains(Profiles, p) {
			return nil, fmt.Errorf("no such profile: %q; there are %s", p, strings.Join(Profiles, ", "))
		}
	}
	digest, err := Digest(half.FS)
	if err != nil {
		return nil, err
	}
	if half.Close != nil {
		defer half.Close()
	}
	target, err := half.Prepare(ctx)
	if err != nil {
		return nil, err
	}
	target.Software = config.Software
	judged := config.Profiles
	if len(judged) > 0 {
		target.Judged = judged
	} else {
		// This half may have no scenario of a profile that the target has.
		for _, p := range target.Judged {
			if slices.ContainsFunc(all, func(s *Scenario) bool { return s.belongsTo(p) }) {
				judged = append(judged, p)
			}
		}
	}
	if config.Seed == 0 {
		config.Seed = rand.Int64N(1<<31-1) + 1
	}
	if config.Concurrency == 0 {
		config.Concurrency = max(half.Concurrency, 1)
	}
	if config.SleepOff == 0 {
		config.SleepOff = SleepOff
	}
	run := &report.Run{
		Suite: CurrentVersion(), Half: half.Name, Title: half.Title, Target: target.Target, Seed: config.Seed,
		Started: time.Now(), Digest: digest, Selected: config.Tags, Complete: config.Tags == "", Profiles: judged,
		LeftOut: map[string]string{}, NotTried: map[string]int{},
	}
	watching, stop := context.WithCancel(context.Background())
	defer stop()
	r := &runner{
		half: half, config: config, target: target, run: run,
		id: randomID(), watch: startWatch(watching), places: map[string]*place{},
		starting: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
	}
	for i, s := range all {
		if !slices.ContainsFunc(target.Judged, s.belongsTo) {
			run.NotTried[s.Profile]++
			continue
		}
		if why := leftOut(s, target); why != "" {
			run.LeftOut[s.ID] = why
			continue
		}
		if !s.Selected(config.Tags) {
			continue
		}
		res := s.result()
		run.Scenarios = append(run.Scenarios, res)
		r.places[at(s.File, s.Line)] = &place{scenario: s, result: res, number: i + 1}
	}
	if len(target.Judged) == 0 {
		return nil, errors.New("the target lists no profile that is judged here: choose one with --profile, such as --profile safe or --profile basic for a new client")
	}
	if len(run.Scenarios) == 0 {
		return nil, fmt.Errorf("there is nothing to judge: no scenario of the profiles %s has the tags %q and applies to this target; "+
			"`stile-conformance list` shows all, with their tags", strings.Join(target.Judged, ", "), config.Tags)
	}
	if config.Begin != nil {
		config.Begin(run)
	}
	ctx, r.stop = context.WithCancelCause(ctx)
	defer r.stop(nil)
	r.all(ctx)
	run.Interrupted = ctx.Err() != nil
	run.GaveUp = context.Cause(ctx) == errGaveUp
	run.Took = time.Since(run.Started)
	if config.Ledger != nil {
		config.Ledger.Apply(run)
		run.Warnings = config.Ledger.unknown(all)
	}
	return run, nil
}

// leftOut is why a scenario does not apply to this kind of target, if so.
func leftOut(s *Scenario, t Target) string {
	for _, x := range s.Needs() {
		if t.Absent[x] != "" {
			return t.Absent[x]
		}
		// The profile safe is judged alone, and must still try all that the target has.
		listed := s.Has(report.Safe) && slices.Contains(t.Profiles, x)
		if t.Missing[x] == "" && slices.Contains(Profiles, x) && !slices.Contains(t.Judged, x) && !listed {
			return "the profile " + x + " is not judged"
		}
	}
	for _, x := range s.with("without-") {
		if t.Has[x] {
			return "it is for targets without " + x
		}
	}
	return ""
}

// CheckTags reports empty and malformed tags in an expression.
func CheckTags(expression string) error {
	if strings.TrimSpace(expression) == "" {
		return nil
	}
	for _, term := range strings.Split(expression, ",") {
		for _, tag := range strings.Split(term, "&&") {
			name := strings.TrimPrefix(strings.TrimPrefix(strings.TrimSpace(tag), "~"), "@")
			if name == "" || strings.ContainsAny(name, "&~@ ") {
				return fmt.Errorf("%q in %q is not a tag: write, for example, @S-6.2-fifo,@keep&&~@timed", tag, expression)
			}
		}
	}
	return nil
}

// Selected reports whether tags (without @) match the expression, see Config.Tags.
// An empty expression matches everything.
func Selected(expression string, tags []string) bool {
	if strings.TrimSpace(expression) == "" {
		return true
	}
	for _, term := range strings.Split(expression, ",") {
		ok := true
		for _, tag := range strings.Split(term, "&&") {
			tag, not := strings.CutPrefix(strings.TrimSpace(tag), "~")
			ok = ok && slices.Contains(tags, strings.TrimPrefix(tag, "@")) != not
		}
		if ok {
			return true
		}
	}
	return false
}

// Selected reports whether the scenario matches the expression, by its tags or by its id.
func (s *Scenario) Selected(expression string) bool {
	return Selected(expression, append([]string{s.ID}, s.Tags...))
}

func (s *Scenario) result() *report.Scenario {
	return &report.Scenario{
		ID: s.ID, Name: s.Name, Feature: s.Feature, File: s.File, Line: s.Line, Rule: s.Rule, Clause: s.Clause,
		Tags: s.Tags, Profile: s.Profile, Must: s.Must, Story: s.Story, Steps: slices.Clone(s.Steps),
		Outcome: report.NotJudged, Reason: "the run was interrupted before it",
	}
}

// runner runs one Run.
type runner struct {
	half   Half
	config Config
	target Target
	run    *report.Run
	id     string
	watch  *watch
	places map[string]*place // by file and line

	starting chan struct{} // one entry for each scenario that is starting its program

	stop context.CancelCauseFunc
	late int // further attempts, each alone, that this machine spoiled

	mu        sync.Mutex // over what several scenarios touch at their end
	judged    int        // scenarios that were tried once
	notFailed int        // of these
}

// A run ends early if fewer than one in ten have passed after this many scenarios.
const enoughTried = 20

var errGaveUp = errors.New(report.GaveUp)

// place is one scenario in the run.
type place struct {
	scenario *Scenario
	result   *report.Scenario
	number   int
	attempt  int // how often it was begun
	rounds   int // attempts that were repeats side by side
	passed   int // attempts that count
	failed   int
	again    bool
}

func at(file string, line int64) string { return fmt.Sprintf("%s:%d", file, line) }

// wallClock is the tag of a scenario that waits up to a minute for a time of day. Such a scenario starts at once,
// beside all others, so that the run does not end with its wait.
const wallClock = "wall-clock"

// takesLong reports whether the scenario starts at once, and has a minute in addition to the half's TimeLimit.
func (s *Scenario) takesLong() bool { return s.Has(wallClock) || s.Has("long") }

// all runs what can run side by side, then what must be alone, then what has
// to be run again because this machine could not keep the time.
func (r *runner) all(ctx context.Context) {
	var together, alone, waiting []*place
	for _, res := range r.run.Scenarios {
		p := r.places[at(res.File, res.Line)]
		if reason := r.missing(p.scenario); reason != "" {
			res.Reason = reason
			r.done(p)
		} else if p.scenario.Has("alone") {
			alone = append(alone, p)
		} else if p.scenario.takesLong() && r.config.Concurrency > 1 {
			waiting = append(waiting, p)
		} else {
			together = append(together, p)
		}
	}
	var lanes sync.WaitGroup
	for _, places := range [][]*place{waiting, together} {
		lanes.Go(func() {
			r.godog(ctx, places, r.config.Concurrency)
			r.repeatSpoiled(ctx, places)
		})
	}
	lanes.Wait()
	r.godog(ctx, alone, 1)
	for _, p := range slices.Concat(together, waiting, alone) {
		for p.again && ctx.Err() == nil && r.late < hopeless {
			r.godog(ctx, []*place{p}, 1)
		}
		if p.again {
			r.done(p) // as its attempts until now have it
		}
	}
}

// repeatSpoiled repeats scenarios side by side. One stall spoils all that run at
// that moment, and repeating each of them alone would take minutes.
func (r *runner) repeatSpoiled(ctx context.Context, places []*place) {
	spoiled := slices.Clone(places)
	for round := 0; round < r.half.Rounds && ctx.Err() == nil; round++ {
		spoiled = slices.DeleteFunc(spoiled, func(p *place) bool { return !p.again || p.failed > 0 })
		for _, p := range spoiled {
			p.rounds++
		}
		r.godog(ctx, spoiled, r.config.Concurrency)
	}
}

// tried counts the first attempts.
func (r *runner) tried(failed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.judged++
	if !failed {
		r.notFailed++
	}
	if r.config.GiveUp && r.judged >= enoughTried && r.notFailed*10 < r.judged {
		r.stop(errGaveUp)
	}
}

// missing is why a scenario can't be judged in this run.
func (r *runner) missing(s *Scenario) string {
	for _, x := range s.Needs() {
		if reason := r.target.Missing[x]; reason != "" {
			return reason
		}
	}
	return ""
}

// godog runs the scenarios. Their outcomes come from hooks, because godog's exit
// code has only two.
func (r *runner) godog(ctx context.Context, places []*place, concurrency int) {
	if len(places) == 0 {
		return
	}
	chosen, tags := map[*place]bool{}, []string{}
	for _, p := range places {
		chosen[p] = true
		id, _, _ := strings.Cut(p.scenario.ID, "/")
		if tag := "@" + id; !slices.Contains(tags, tag) {
			tags = append(tags, tag)
		}
	}
	seed := r.run.Seed
	if r.half.InOrder {
		seed, concurrency = 0, 1
	}
	godog.TestSuite{
		Name:                r.half.Name,
		ScenarioInitializer: func(sc *godog.ScenarioContext) { r.scenario(ctx, sc, chosen) },
		Options: &godog.Options{
			FS: r.half.FS, Paths: []string{"."}, Tags: strings.Join(tags, ","), Strict: true,
			Randomize: seed, Concurrency: concurrency, Format: "progress", Output: io.Discard, NoColors: true,
		},
	}.Run()
}

// scenario prepares one scenario: its world, and the hooks that observe it.
func (r *runner) scenario(ctx context.Context, sc *godog.ScenarioContext, chosen map[*place]bool) {
	w := &World{Target: r.target, Seed: r.run.Seed, Started: func() {}, late: r.watch.saw}
	var (
		p      *place
		cancel context.CancelFunc
		late   *lateness
		began  time.Duration // of the step
		step   int
	)
	sc.Before(func(gctx context.Context, gs *godog.Scenario) (context.Context, error) {
		p = r.places[at(gs.Uri, gs.Location.Line)]
		if p == nil || !chosen[p] {
			p = nil // another row of a chosen outline
			return gctx, godog.ErrSkip
		}
		cancel = w.begin(ctx, r.half, p.scenario, r.starting)
		p.attempt++
		w.Prefix = fmt.Sprintf("conformance/%s/%d%s/", r.id, p.number, strings.TrimPrefix(string(rune('a'+p.attempt-1)), "a"))
		p.result.Started, p.result.Prefix, p.result.Steps = time.Now(), w.Prefix, slices.Clone(p.scenario.Steps)
		late = r.watch.begin()
		w.stall = late
		if ctx.Err() != nil {
			return gctx, w.Stopped()
		}
		return gctx, nil
	})
	sc.StepContext().Before(func(gctx context.Context, _ *godog.Step) (context.Context, error) {
		if p != nil {
			began = w.Now()
		}
		return gctx, nil
	})
	sc.StepContext().After(func(gctx context.Context, _ *godog.Step, status godog.StepResultStatus, err error) (context.Context, error) {
		if p == nil || step >= len(p.result.Steps) {
			return gctx, nil
		}
		s := &p.result.Steps[step]
		step++
		if err == nil && status == godog.StepPassed {
			err = w.faulted()
		}
		s.At, s.Took, s.Outcome = began, w.Now()-began, status.String()
		if err != nil {
			s.Outcome, s.Error = "failed", err.Error()
			if status == godog.StepPassed {
				return gctx, err
			}
		}
		return gctx, nil
	})
	sc.After(func(gctx context.Context, _ *godog.Scenario, err error) (context.Context, error) {
		if p == nil {
			return gctx, nil
		}
		off := r.watch.end(late) // before the cleanup, which is not judged
		var interrupted error
		if ctx.Err() != nil {
			interrupted = w.Stopped()
		}
		w.Started()
		w.cleanup()
		cancel()
		if fault := w.faulted(); fault != nil {
			err = fault
		}
		if err != nil && interrupted != nil {
			err = interrupted // a step may have blamed the target for a dial that the interrupt cancelled
		}
		p.result.Took = w.Now()
		p.result.Events = w.Transcript()
		if !stalled.Explains(late.total, err) {
			off = 0 // the verdict is that of an idle machine
		}
		r.verdict(p, err, off, w.couldHideAFault(off))
		return gctx, nil
	})
	r.half.Register(sc, w)
}

// verdict decides what an attempt means.
func (r *runner) verdict(p *place, err error, off time.Duration, couldHideAFault bool) {
	res := p.result
	res.Outcome, res.Failure, res.Reason = report.Passed, nil, ""
	var failure *report.Failure
	var not *notJudged
	switch {
	case err == nil:
	case errors.As(err, &failure):
		res.Outcome, res.Failure = report.Failed, failure
	case errors.As(err, &not):
		res.Outcome, res.Reason = report.NotJudged, not.reason
	default:
		res.Outcome, res.Reason = report.NotJudged, "internal error of the suite: "+err.Error()
	}
	if p.attempt == 1 && res.Outcome != report.NotJudged {
		r.tried(res.Outcome == report.Failed)
	}
	p.again = false
	switch left := p.attempt-p.rounds <= attempts; {
	case isUnsafe(err):
	case errors.Is(err, errMissed):
		res.Attempts = append(res.Attempts, err.Error())
		res.Reason = fmt.Sprintf("this machine was too busy in %d attempts; the last one %v", p.attempt, err)
		p.again = left
	case !p.scenario.Has("timed") && res.Outcome == report.Failed && off > r.config.SleepOff && p.attempt <= r.half.Rounds:
		// A client or a cluster has timers of its own, which a stall sets off in any scenario.
		res.Attempts = append(res.Attempts, fmt.Sprintf("failed while the machine stalled for %d ms: %v", off.Milliseconds(), failure))
		p.again = true
	case !p.scenario.Has("timed") || res.Outcome == report.NotJudged:
	case off > r.config.SleepOff && (res.Outcome == report.Failed || couldHideAFault):
		attempt := fmt.Sprintf(
			"%s, but the suite's own sleeps were up to %d ms late meanwhile, more than %d", res.Outcome, off.Milliseconds(), r.config.SleepOff.Milliseconds())
		if res.Failure != nil {
			attempt += ":\n" + res.Failure.Error()
		}
		res.Attempts = append(res.Attempts, attempt)
		res.Outcome, res.Failure = report.NotJudged, nil
		res.Reason = fmt.Sprintf("this machine was too busy to measure time in %d attempts; the last one %s", p.attempt, attempt)
		p.again = left
		if p.attempt-p.rounds > 1 {
			r.late++
		}
	case res.Outcome == report.Failed:
		// The target may be what did not get its turn on a busy machine, and
		// nothing here can tell: it has to fail twice, or to be given up.
		p.failed++
		if p.again = left && p.failed < 2; p.again {
			res.Attempts = append(res.Attempts, "failed, and was run again, alone: "+failure.Error())
		}
	default:
		p.passed++
		if p.again = left && p.passed <= p.failed; !left && p.passed <= p.failed {
			res.Outcome, res.Reason = report.NotJudged, "it failed and passed, and this machine was too busy for a third attempt"
		}
	}
	if !p.again {
		r.done(p)
	}
}

func (r *runner) done(p *place) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.config.Done != nil {
		r.config.Done(p.result)
	}
}

// randomID makes the keys of a run unique, even among runs with the same seed.
func randomID() string {
	const digits = "abcdefghijkmnpqrstuvwxyz23456789"
	id := make([]byte, 6)
	for i := range id {
		id[i] = digits[rand.IntN(len(digits))]
	}
	return string(id)
}
