package callers

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Activity is one thing that a caller does again and again.
type Activity struct {
	Name string
	// Do does it once, and reports whether it succeeded. It returns soon after the context has ended.
	Do func(context.Context, *rand.Rand) bool
}

// Worker does its activities in turn.
type Worker struct {
	Caller     string
	Activities []Activity
	Pause      time.Duration // between two activities, on average
}

func (w Worker) name(a Activity) string { return w.Caller + ": " + a.Name }

// Crowd is a set of running workers.
type Crowd struct {
	workers []Worker
	cancel  context.CancelFunc
	running sync.WaitGroup
	paused  atomic.Bool

	mu       sync.Mutex
	calledAt time.Time       // of the last roll call
	missing  map[string]bool // the activities that have not succeeded since
}

// Start starts the workers. The seed decides their choices.
func Start(seed uint64, workers []Worker) *Crowd {
	ctx, cancel := context.WithCancel(context.Background())
	c := &Crowd{workers: workers, cancel: cancel, missing: map[string]bool{}}
	for i, w := range workers {
		c.running.Go(func() { c.work(ctx, w, rand.New(rand.NewPCG(seed, uint64(i)))) })
	}
	return c
}

// yieldFor is how long an activity lets others go first that are missing in a roll call. On a busy
// machine those could otherwise time out in the queues again and again.
const yieldFor = time.Second

func (c *Crowd) work(ctx context.Context, w Worker, random *rand.Rand) {
	for turn := 0; ctx.Err() == nil; turn++ {
		if c.paused.Load() {
			time.Sleep(w.Pause)
			continue
		}
		a := w.Activities[turn%len(w.Activities)]
		missing := c.Missing()
		if len(missing) > 0 && !slices.Contains(missing, w.name(a)) {
			ownMissing := slices.ContainsFunc(w.Activities, func(a Activity) bool { return slices.Contains(missing, w.name(a)) })
			if ownMissing {
				continue
			}
			time.Sleep(yieldFor)
		}
		began := time.Now()
		succeeded := a.Do(ctx, random)
		if succeeded {
			c.present(w.name(a), began)
		}
		time.Sleep(time.Duration(random.Int64N(int64(2 * w.Pause))))
	}
}

// Pause keeps the workers from beginning further activities. It doesn't wait for those that run: a watch needs other
// callers to end.
func (c *Crowd) Pause() { c.paused.Store(true) }

// Resume ends a pause.
func (c *Crowd) Resume() { c.paused.Store(false) }

// RollCall counts every activity as missing, until it begins again and succeeds.
func (c *Crowd) RollCall() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calledAt = time.Now()
	for _, w := range c.workers {
		for _, a := range w.Activities {
			c.missing[w.name(a)] = true
		}
	}
}

func (c *Crowd) present(name string, began time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if began.After(c.calledAt) {
		delete(c.missing, name)
	}
}

// Missing names the activities that have not succeeded since the roll call.
func (c *Crowd) Missing() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.missing))
}

// Stop interrupts the activities, and waits for the workers. What they hold stays held.
func (c *Crowd) Stop() {
	c.cancel()
	c.running.Wait()
}
