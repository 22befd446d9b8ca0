package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// How long unfinished pairs may take after the end of a run, and after an interruption.
const (
	drainFor            = 10 * time.Second
	drainInterruptedFor = 2 * time.Second
)

var errInterrupted = errors.New("interrupted")

// instant is the time since the start of a run.
type instant = time.Duration

// run is what the workers of one run share.
type run struct {
	Plan
	start  time.Time
	end    atomic.Int64 // the instant at which measuring ends
	ledger ledger
	losses *Losses

	stopped context.Context // ends when workers must finish their pairs, and start no more
	stop    context.CancelFunc
	aborted context.Context // ends when workers must return at once
	abort   context.CancelCauseFunc

	released atomic.Int64 // the instant at which the only hot key was released; 0 if unknown

	mu        sync.Mutex // guards all below
	latencies [kinds]*Histogram
	counts    Counts
}

// worker is a connection of Raw, or a goroutine of Library.
type worker interface {
	work() error // returns when the run is stopped and its pairs have ended
	wake()       // a pair is due, in an open loop
}

func newRun(p Plan) (*run, error) {
	if err := p.complete(); err != nil {
		return nil, err
	}
	r := &run{Plan: p, ledger: make(ledger, p.Keys+p.HotKeys), losses: new(Losses)}
	r.end.Store(int64(p.Warmup + p.Duration))
	r.aborted, r.abort = context.WithCancelCause(context.Background())
	r.stopped, r.stop = context.WithCancel(r.aborted)
	for kind := range r.latencies {
		r.latencies[kind] = NewHistogram()
	}
	return r, nil
}

func (r *run) now() instant { return time.Since(r.start) }

func (r *run) over(at instant) bool { return at >= instant(r.end.Load()) }

// due returns when the nth pair of an open loop is due.
func (r *run) due(n int) instant { return instant(float64(n) * float64(time.Second) / r.Rate) }

// execute runs the workers until the time is over, ctx ends, or one of them fails.
func (r *run) execute(ctx context.Context, workers []worker) (*Result, error) {
	r.start = time.Now()
	var all sync.WaitGroup
	for _, w := range workers {
		all.Go(func() {
			if err := w.work(); err != nil {
				r.abort(err)
			}
		})
	}
	if r.Rate > 0 {
		all.Go(func() { r.schedule(workers) })
	}
	done := make(chan struct{})
	go func() {
		all.Wait()
		close(done)
	}()
	select {
	case <-time.After(r.Warmup + r.Duration):
	case <-ctx.Done():
	case <-r.aborted.Done():
	}
	r.end.Store(min(r.end.Load(), int64(r.now())))
	r.stop()
	r.drain(ctx, done)
	<-done
	err := context.Cause(r.aborted)
	return r.result(err), err
}

// drain gives the workers time to release their locks, which would block the next run.
func (r *run) drain(ctx context.Context, done <-chan struct{}) {
	limit := cmp.Or(r.Drain, drainFor)
	if r.losses.count.Load() > 0 {
		limit += r.Lease // a failover may lose a release: the next acquire then waits for the lease
	}
	select {
	case <-done:
	case <-ctx.Done():
	case <-time.After(limit):
		r.abort(fmt.Errorf("%w: requests had no answer %v after the end", ErrWrong, limit))
	}
	if ctx.Err() == nil {
		return
	}
	select {
	case <-done:
		r.abort(errInterrupted)
	case <-time.After(drainInterruptedFor):
		r.abort(fmt.Errorf("interrupted; requests had no answer in time, so their keys may be held for %v", r.Lease))
	}
}

// sleep is replaced by tests that run on virtual time.
var sleep = preciseSleep

// schedule wakes the workers of an open loop in turn, each when its pair is due.
func (r *run) schedule(workers []worker) {
	late := recorder{run: r}
	defer late.flush()
	for n := 0; !r.over(r.due(n)) && r.stopped.Err() == nil; {
		due, now := r.due(n), r.now()
		if now < due {
			sleep(min(due-now, 10*time.Millisecond))
			continue
		}
		late.record(sentLate, due, now-due)
		workers[n%len(workers)].wake()
		n++
	}
}
