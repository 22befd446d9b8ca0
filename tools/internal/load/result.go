package load

import (
	"errors"
	"fmt"
	"io"
)

// Result is what a run measured.
type Result struct {
	Plan        Plan    `json:"plan"`
	Ended       string  `json:"ended_early,omitempty"` // the reason
	Seconds     float64 `json:"seconds"`               // measured, without the warm-up
	Pairs       int64   `json:"pairs"`
	PairsPerSec float64 `json:"pairs_per_s"`

	Acquire  Latency `json:"acquire"` // from when the pair was due, even if it was sent later
	Release  Latency `json:"release"`
	HandOver Latency `json:"hand_over,omitzero"` // from a release to the next grant, with one hot key
	Late     Latency `json:"late,omitzero"`      // the load generator's own delay, in an open loop
	Counts
}

// Counts include the warm-up. [Result.Print] explains them.
type Counts struct {
	AllPairs        int64 `json:"all_pairs"`
	Overdue         int64 `json:"overdue"`
	Cancelled       int64 `json:"cancelled"`
	Lost            int64 `json:"lost"`
	ConnectionsLost int64 `json:"connections_lost"`
	Failed          int64 `json:"failed"`
	Doubled         int64 `json:"doubled"`
}

// result returns nil if the run ended in the warm-up, or with a wrong answer.
func (r *run) result(err error) *Result {
	measured := instant(r.end.Load()) - r.Warmup
	if measured <= 0 || errors.Is(err, ErrWrong) {
		return nil
	}
	res := &Result{
		Plan: r.Plan, Seconds: measured.Seconds(), Counts: r.counts,
		Acquire:  r.latencies[acquired].Latency(),
		Release:  r.latencies[released].Latency(),
		HandOver: r.latencies[handedOver].Latency(),
		Late:     r.latencies[sentLate].Latency(),
	}
	res.Pairs = res.Release.Count
	res.PairsPerSec = float64(res.Pairs) / res.Seconds
	res.ConnectionsLost = r.losses.count.Load()
	if err != nil {
		res.Ended = err.Error()
	}
	return res
}

// Print writes the result for a terminal.
func (r *Result) Print(w io.Writer) {
	fmt.Fprintf(w, "%.0f pairs/s: %d pairs in %.2fs", r.PairsPerSec, r.Pairs, r.Seconds)
	if r.Ended != "" {
		fmt.Fprintf(w, ", not %v: the run ended early", r.Plan.Duration)
	}
	fmt.Fprintf(w, "\n\n%-10s %9s %9s %9s %9s %9s %9s %9s\n", "µs", "mean", "p50", "p90", "p99", "p99.9", "p99.99", "max")
	latency := func(name string, l Latency) {
		if l.Count > 0 {
			fmt.Fprintf(w, "%-10s %9.0f %9.0f %9.0f %9.0f %9.0f %9.0f %9.0f\n", name, l.Mean, l.P50, l.P90, l.P99, l.P999, l.P9999, l.Max)
		}
	}
	latency("acquire", r.Acquire)
	latency("release", r.Release)
	latency("hand-over", r.HandOver)
	latency("sent late", r.Late)
	if r.Plan.Rate == 0 {
		fmt.Fprintln(w, "\nA slow answer also delays the next request, which hides stalls. Measure latency with --rate.")
	}
	count := func(n int64, what string) {
		if n > 0 {
			fmt.Fprintln(w, n, what)
		}
	}
	count(r.Overdue, "pairs were due but not yet sent at the end")
	count(r.Cancelled, "waits were cancelled")
	count(r.Lost, "leases ended before the release")
	count(r.ConnectionsLost, "connections were lost: see the longest latency")
	count(r.Failed, "releases were not confirmed, or their grants were lost in a failover")
	count(r.Doubled, "keys had two holders after a failover: only their tokens tell them apart")
}
