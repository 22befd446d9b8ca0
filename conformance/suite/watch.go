package suite

import (
	"context"
	"sync"
	"time"
)

// watch sleeps in small steps and notes how late it wakes up: how well this
// machine keeps time while a scenario runs.
type watch struct {
	mu   sync.Mutex
	open map[*lateness]struct{}
}

// lateness is the longest delay since begin, and the sum of those that a sleep on an idle machine doesn't have.
type lateness struct {
	watch        *watch
	worst, total time.Duration
}

func (l *lateness) longest() time.Duration {
	l.watch.mu.Lock()
	defer l.watch.mu.Unlock()
	return l.worst
}

const watchStep = 5 * time.Millisecond

func startWatch(ctx context.Context) *watch {
	w := &watch{open: map[*lateness]struct{}{}}
	go func() {
		for ctx.Err() == nil {
			before := time.Now()
			time.Sleep(watchStep)
			w.saw(time.Since(before) - watchStep)
		}
	}()
	return w
}

func (w *watch) saw(late time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for l := range w.open {
		l.worst = max(l.worst, late)
		if late > watchStep {
			l.total += late
		}
	}
}

func (w *watch) begin() *lateness {
	l := &lateness{watch: w}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open[l] = struct{}{}
	return l
}

// end returns the worst lateness since begin.
func (w *watch) end(l *lateness) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.open, l)
	return l.worst
}
