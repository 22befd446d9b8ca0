// Package workload has the situations in which Stile is measured and compared with other
// servers, and the aims for their figures.
//
// A workload is a function. It queues the measurements that it wants to compare, runs them,
// and reports figures. A value that could not be measured is NaN, and so is every figure
// that is computed from it.
package workload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"syscall"
	"time"

	"github.com/stile-lock/stile/tools/internal/load"
)

// Workload is one situation.
type Workload struct {
	Name, Help string
	measure    func(*round)
	rounds     int // at most; 0 is no limit
}

// All lists the workloads.
var All = []Workload{
	{"uncontended", "throughput and processor time, against an echo server, Valkey and etcd", uncontended, 0},
	{"client", "the Go client against the raw driver", goClient, 0},
	{"hand-over", "the time from a release to the next waiter's grant", handOver, 0},
	{"herd", "100,000 waiters for one key", herd, 0},
	{"leases", "latency while a million leases are held, and while they expire", leases, 0},
	{"connections", "10,000 idle connections; memory per connection, held key and waiter", connections, 0},
	{"growth", "the cost of a pair with a million keys, against a thousand", growth, 0},
	{"standbys", "the cost of async and sync replication", standbys, 0},
	{"quorum", "three nodes in quorum mode, against three members of etcd and against sync mode", quorum, 0},
	{"snapshot", "latency in quorum mode during a snapshot of a full table", snapshot, 0},
	{"http", "locks over HTTP in quorum mode, against etcd's gateway", overHTTP, 0},
	{"neighbour", "latency of one account while another floods the cluster", neighbour, 0},
}

// Size is how long and how large the workloads are.
type Size struct {
	Warmup, Duration time.Duration // of each load

	rate     float64       // pairs per second of an open loop
	herd     int           // waiters for one key
	releases int           // of that key
	held     int           // leases in a full table
	within   time.Duration // in which all of them expire
	idle     int           // connections
	waiters  int           // whose memory is measured
	quotas   quotas
}

var (
	// Full is the size that the aims are for.
	Full = Size{
		Warmup: time.Second, Duration: 4 * time.Second, rate: 5000, herd: 100_000, releases: 2000,
		held: 1_000_000, within: time.Second, idle: 10_000, waiters: 500_000, quotas: quotas{100_000, 10_000, 500},
	}
	// Turns is the size for [Peers] and [Parts].
	Turns = Size{
		Warmup: 100 * time.Millisecond, Duration: 800 * time.Millisecond, rate: Full.rate,
		held: Full.held, idle: Full.idle, waiters: Full.waiters, quotas: Full.quotas,
	}
	// SmokeTurns is enough to see that [Peers] and [Parts] run.
	SmokeTurns = Size{
		Warmup: time.Millisecond, Duration: 20 * time.Millisecond, rate: Full.rate,
		held: 2000, idle: 100, waiters: 2000, quotas: Smoke.quotas,
	}
	// Smoke is enough to see that everything runs, and that the answers are right.
	Smoke = Size{
		Warmup: 50 * time.Millisecond, Duration: 150 * time.Millisecond, rate: 1000, herd: 2000, releases: 100,
		held: 20_000, within: 200 * time.Millisecond, idle: 200, waiters: 10_000, quotas: quotas{2000, 200, 50},
	}
)

// Env is what the workloads run with.
type Env struct {
	Size
	Stiled, Echo string // programs; see ServeEcho
	Redis, Etcd  string // programs; empty to leave them out
	Valkey       string // likewise; version 9 or later
	Progress     io.Writer

	// Only for [Peers].
	Postgres     string        // the program; if empty, it is looked for
	Python, Rust string        // the interpreter; the speed program
	RoundTrip    time.Duration // of the relay

	// Only for [Parts].
	Stile    string // the command-line program
	Baseline string // another stiled to compare with; may be empty
	Profiles string // the directory for CPU profiles; may be empty
}

// Measure runs all workloads in each of several rounds. It fails at a wrong answer, or if a
// node fails. The table lists what could not be measured on this machine. One of the [Parts],
// measured alone, may take fewer rounds.
func (env Env) Measure(ctx context.Context, workloads []Workload, rounds int) (*Table, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	if len(workloads) == 1 && workloads[0].rounds > 0 {
		rounds = min(rounds, workloads[0].rounds)
	}
	table := &Table{Rounds: rounds}
	stage := newStage(ctx, fail)
	defer stage.close()
	for i := range rounds {
		for _, w := range workloads {
			fmt.Fprintf(env.Progress, "round %d of %d: %s\n", i+1, rounds, w.Name)
			w.measure(&round{Env: env, ctx: ctx, fail: fail, table: table, stage: stage, workload: w.Name, enough: w.rounds, first: i == 0, reversed: i%2 == 1})
			if err := context.Cause(ctx); err != nil {
				return nil, err
			}
		}
	}
	return table, nil
}

// round is one round of one workload.
type round struct {
	Env
	ctx      context.Context
	fail     context.CancelCauseFunc
	table    *Table
	stage    *stage
	workload string
	enough   int // rounds for the figures to count; 0 is the usual number
	first    bool
	reversed bool
	queued   []func()
}

// sample has the values of one measurement. Times are in microseconds.
type sample struct {
	rate            float64 // pairs per second
	cpu             float64 // of the server, per pair
	p50, p99, p9999 float64 // latency
	late            float64 // p99 of the load generator's own delay
	each            float64 // what the workload counts per connection, key, waiter or release
}

func (s *sample) setLatency(l load.Latency) {
	if l.Count > 0 {
		s.p50, s.p99, s.p9999 = l.P50, l.P99, l.P9999
	}
}

// queue adds a measurement on a newly started server. The sample is valid after run.
func (r *round) queue(name string, s server, measure func(*trial) error) *sample {
	nan := math.NaN()
	result := &sample{nan, nan, nan, nan, nan, nan, nan}
	r.queued = append(r.queued, func() {
		if s.program == "" || r.ctx.Err() != nil {
			return
		}
		t := &trial{sample: *result}
		switch err := t.run(r.ctx, s, measure); {
		case err == nil:
			*result = t.sample
			r.table.addSample(r.workload, name, result)
		case excused(err, s):
			r.table.addMissing(fmt.Sprintf("%s: %s: %v", r.workload, name, err))
		default:
			r.fail(fmt.Errorf("%s: %s: %w", r.workload, name, err))
		}
	})
	return result
}

// run takes the queued measurements. Their order alternates, so that none is always first.
func (r *round) run() {
	if r.reversed {
		slices.Reverse(r.queued)
	}
	for _, measure := range r.queued {
		measure()
	}
	r.queued = nil
}

var errTooSlow = errors.New("this machine is too slow or too busy")

// excused reports whether an error is due to the machine or to another project's server.
func excused(err error, s server) bool {
	if errors.Is(err, load.ErrWrong) {
		return false
	}
	return s.foreign || errors.Is(err, errTooSlow) || errors.Is(err, load.ErrRefused) || errors.Is(err, syscall.EMFILE)
}

// report adds this round's value of a figure.
func (r *round) report(figure string, w way, value float64, aim Aim) {
	rowOf(&r.table.Figures, r.workload, figure, w.name, aim).add(value)
}
