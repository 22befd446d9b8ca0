package workload

import (
	"fmt"
	"slices"
	"time"

	"github.com/stile-lock/stile/conformance/internal/history"
	"github.com/stile-lock/stile/conformance/internal/stalled"
)

// Check checks the history until now, and returns the error for the step.
func (l *Workload) Check() error {
	h := l.history()
	f := h.Check()
	l.mu.Lock()
	problem := l.problem
	l.mu.Unlock()
	if f == nil {
		if problem == nil && l.w.Context().Err() != nil {
			return l.w.Stopped()
		}
		return l.Excuse(problem)
	}
	expected, seen := string(f.Rule), l.withSeed(f.Seen)+l.proof(f.Proof)+l.extent(f)
	err := l.w.Fail(expected, seen)
	if f.Unsafe && !l.interrupted(h) {
		err = l.w.Unsafe(expected, seen)
	}
	return l.excuseBetween(f.Proof[0].Sent, f.At(), err)
}

// Excuse returns a step's error, unless a stall of a node can explain it. Then the scenario gets no verdict, and runs
// again.
func (l *Workload) Excuse(err error) error {
	if err == nil || l.w.Context().Err() != nil {
		return err
	}
	return l.excuseBetween(0, history.Never, err)
}

// excuseBetween looks for a stall between the two times, or so shortly before that the nodes may not have merged.
func (l *Workload) excuseBetween(from, to time.Duration, err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for node := range l.heard {
		l.noteSilence(node)
	}
	i := slices.IndexFunc(l.stalls, func(s stall) bool { return s.from <= to && s.to+l.Merged >= from })
	var total time.Duration
	for _, s := range l.stalls {
		total += s.to - s.from
	}
	if i < 0 || !stalled.Explains(total, err) {
		return err
	}
	s := l.stalls[i]
	return l.w.Missed(fmt.Sprintf("%s stalled for %d ms at %.3f s, which may cost locks; afterwards: %v",
		l.Nodes[s.node].Name, (s.to - s.from).Milliseconds(), s.from.Seconds(), err))
}

// interrupted reports whether a single server has stopped serving. It may have restarted, or be a node of a cluster
// that had a failover, and both may lose locks. Only the last connection is dropped on purpose.
func (l *Workload) interrupted(h *history.History) bool {
	return len(l.Nodes) == 1 && slices.ContainsFunc(h.Calls, func(c *history.Call) bool {
		return c.Answer.Op == 'M' || c.Left != history.Never && c.Connection != connections
	})
}

// lastCheck is Check that also makes sure that there was something to check.
func (l *Workload) lastCheck() error {
	err := l.Check()
	if err != nil {
		return err
	}
	calls, grants := l.history().Calls, 0
	for _, c := range calls {
		if c.Granted() {
			grants++
		}
	}
	l.w.Note("", "the history has %d requests and %d grants", len(calls), grants)
	if grants < contendedKeys {
		return l.w.NotJudged("the target has refused nearly all acquires for its limits")
	}
	return nil
}

// history returns a copy of the history.
func (l *Workload) history() *history.History {
	promises := l.Promises
	promises.Late = l.late()
	l.mu.Lock()
	defer l.mu.Unlock()
	h := &history.History{Faults: slices.Clone(l.faults), Splits: slices.Clone(l.splits), Now: l.w.Now(), Promises: promises}
	copies := make([]history.Call, len(l.calls))
	for i, c := range l.calls {
		copies[i] = *c
		h.Calls = append(h.Calls, &copies[i])
	}
	return h
}

// fail ends the clients. Check returns the first such error.
func (l *Workload) fail(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.problem == nil {
		l.problem = err
	}
	l.cancel()
}

func (l *Workload) failure(expected, seen string) error { return l.w.Fail(expected, l.withSeed(seen)) }

func (l *Workload) withSeed(seen string) string {
	return fmt.Sprintf("%s (--seed %d)", seen, l.w.Seed)
}

// showCall says what has become of one call.
func (l *Workload) showCall(c *history.Call) string {
	return l.withSeed(fmt.Sprintf("this at %.3f s", l.w.Now().Seconds())) + l.proof([]*history.Call{c})
}

// overdue is the failure for something that has not happened although it is late by delay.
func (l *Workload) overdue(delay time.Duration, expected, seen string) error {
	return stalled.Overdue(delay, l.w.Fail(expected, seen))
}

// failUnserved fails for a request that was sent again and again.
func (l *Workload) failUnserved(r history.Request, tried time.Duration) {
	seen := fmt.Sprintf("%s was not served for %.1f s", shown(r.Key, string(r.Line())), tried.Seconds())
	if l.limited.Load() {
		l.fail(l.w.NotJudged("the target is at one of its limits: %s", seen))
		return
	}
	l.fail(l.overdue(tried, "a node to serve each request in the end", l.withSeed(seen)))
}

// failOpenCall fails for the oldest call that a client still waits for, or else for the newest call.
func (l *Workload) failOpenCall() {
	calls := l.history().Calls
	i := slices.IndexFunc(calls, func(c *history.Call) bool { return min(c.Ended, c.Left) == history.Never })
	if i < 0 {
		i = len(calls) - 1
	}
	l.fail(l.overdue(l.Late, "each client to be served", l.showCall(calls[i])))
}
