package suite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stile-lock/stile/conformance/report"
)

// World is what the steps of one running scenario share with the suite. Its
// methods may be called from any goroutine.
type World struct {
	// Scenario is the one that runs.
	Scenario *Scenario
	// Target is what Prepare found.
	Target Target
	// Prefix begins each key of this scenario, which separates it from other scenarios
	// and other clients. See Key.
	Prefix string
	// Seed is the seed of the run, for a scenario that makes random choices.
	Seed int64

	// Started lets the next scenario start its program. See [Half.SlowStart].
	Started func()

	ctx   context.Context
	start time.Time
	late  func(time.Duration) // for tests of the suite: as if a sleep had been late
	stall *lateness           // nil where no scenario is repeated

	mu       sync.Mutex
	events   []report.Event
	cleanups []func(context.Context)
	spares   []time.Duration // see NotEarlyBy
	fault    error           // from a goroutine; fails the scenario at its next step
}

// begin starts the scenario's clock, once the scenario may start its program. The result ends its Context.
func (w *World) begin(ctx context.Context, half Half, s *Scenario, starting chan struct{}) (cancel context.CancelFunc) {
	if half.SlowStart {
		starting <- struct{}{}
		w.Started = sync.OnceFunc(func() { <-starting })
	}
	limit := cmp.Or(half.TimeLimit, time.Minute)
	if s.takesLong() {
		limit += time.Minute
	}
	w.Scenario, w.start = s, time.Now()
	w.ctx, cancel = context.WithTimeoutCause(ctx, limit, errTimeLimit)
	return cancel
}

// Context ends when the run is interrupted or the scenario's time is over.
// Whatever waits must end with it. It panics if neither [Run] nor [Godog] has made the World.
func (w *World) Context() context.Context {
	if w == nil || w.ctx == nil {
		panic("Stile's steps need a World of the suite: pass your godog.TestSuite to suite.Godog instead of calling Half.Register")
	}
	return w.ctx
}

// Now is the time since the scenario began, on the monotonic clock.
func (w *World) Now() time.Duration { return time.Since(w.start) }

// Sleep sleeps, or returns an error when the scenario has to stop.
func (w *World) Sleep(d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-w.Context().Done():
		return w.Stopped()
	}
}

// SleepUntil sleeps until Now is at.
func (w *World) SleepUntil(at time.Duration) error { return w.Sleep(at - w.Now()) }

// Stopped is the error of a step whose Context ended.
func (w *World) Stopped() error {
	if errors.Is(context.Cause(w.ctx), errTimeLimit) {
		return w.Fail("the scenario to end", "it was stopped when "+errTimeLimit.Error())
	}
	if cause := context.Cause(w.ctx); errors.Is(cause, errGaveUp) {
		return w.NotJudged("%v", cause)
	}
	return w.NotJudged("the run was interrupted")
}

var errTimeLimit = errors.New("its time was over")

// NotEarlyBy notes that a step has checked that something did not come too early, and how much time was to spare.
// A stalled suite sees events late, so a longer stall could hide a fault. A pass of a @timed scenario doesn't count then.
func (w *World) NotEarlyBy(spare time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.spares = append(w.spares, spare)
}

// couldHideAFault reports whether a stall of this length could have made a step pass.
func (w *World) couldHideAFault(stall time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.spares) > 0 && slices.Min(w.spares) < stall
}

// Stalled returns the longest time for which this machine has stood still since the scenario began.
func (w *World) Stalled() time.Duration {
	if w.stall == nil {
		return 0
	}
	time.Sleep(2 * watchStep) // a stall that has just ended may not be noted yet
	return w.stall.longest()
}

// Key makes the real key of a name that a feature file uses.
func (w *World) Key(name string) string { return w.Prefix + name }

// Sent records a line that the suite sent, without its LF.
func (w *World) Sent(conn, line string) { w.record(report.Sent, conn, line) }

// Received records a line that the suite received, without its LF.
func (w *World) Received(conn, line string) { w.record(report.Received, conn, line) }

// Note records what happened besides lines: a connection opened, a node
// killed. conn may be "".
func (w *World) Note(conn, format string, args ...any) {
	w.record(report.Note, conn, fmt.Sprintf(format, args...))
}

func (w *World) record(kind report.Kind, conn, text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events = append(w.events, report.Event{At: w.Now(), Conn: conn, Kind: kind, Text: text})
}

// Transcript returns what was recorded until now.
func (w *World) Transcript() []report.Event {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.events)
}

// Cleanup registers a function to call when the scenario ends, even by an
// interrupt. The functions run in reverse order, with a context that lasts a few
// seconds.
func (w *World) Cleanup(f func(context.Context)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cleanups = append(w.cleanups, f)
}

func (w *World) cleanup() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(w.ctx), 5*time.Second)
	defer cancel()
	for {
		w.mu.Lock()
		if len(w.cleanups) == 0 {
			w.mu.Unlock()
			return
		}
		f := w.cleanups[len(w.cleanups)-1]
		w.cleanups = w.cleanups[:len(w.cleanups)-1]
		w.mu.Unlock()
		f(ctx)
	}
}

// Fail returns the error of a step that found the target wrong. Both texts use the
// terms of the specification: "Bob to be granted door", "T door after 0.31 s".
func (w *World) Fail(expected, seen string) error {
	return &report.Failure{Expected: w.shorten(expected), Seen: w.shorten(seen)}
}

// Unsafe is Fail for a step that has seen two holders, or a token that doesn't rise. A busy machine can't explain
// that, so the scenario is not run again. The step must know that the first holder's lease can't have ended.
func (w *World) Unsafe(expected, seen string) error { return unsafeFailure{w.Fail(expected, seen)} }

type unsafeFailure struct{ error }

func (u unsafeFailure) Unwrap() error { return u.error }

func isUnsafe(err error) bool { return errors.As(err, new(unsafeFailure)) }

// Expect is Fail unless ok.
func (w *World) Expect(ok bool, expected, seen string) error {
	if ok {
		return nil
	}
	return w.Fail(expected, seen)
}

// NotJudged makes the error of a step that can't say anything about the
// target. The scenario's outcome is then "not judged".
func (w *World) NotJudged(format string, args ...any) error {
	return &notJudged{fmt.Sprintf(format, args...)}
}

// Missed makes the error of a step whose scenario a busy machine has spoiled: the step came too late for a time of
// day, or a node has stalled. The scenario is run again.
func (w *World) Missed(what string) error { return fmt.Errorf("%w: %s", errMissed, what) }

var errMissed = errors.New("missed its time")

type notJudged struct{ reason string }

func (n *notJudged) Error() string { return "not judged: " + n.reason }

// Fault fails the scenario from a goroutine that judges beside the steps: a
// scripted server, a poller. The first one counts, before any error that a
// step returns afterwards.
func (w *World) Fault(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.fault == nil {
		w.fault = err
	}
}

func (w *World) faulted() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.fault
}

// shorten leaves the scenario's prefix out of a text for people.
func (w *World) shorten(text string) string {
	if w.Prefix == "" {
		return text
	}
	return strings.ReplaceAll(text, w.Prefix, "")
}
