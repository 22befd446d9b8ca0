package machine

import (
	"container/heap"
	"math"
	"time"
)

// Time is an instant on a monotonic clock.
type Time = time.Duration

const (
	// Start is when the clock of a machine begins. So the zero Time lies long before all others.
	Start Time = 24 * time.Hour
	// Never lies after all other times.
	Never Time = math.MaxInt64
)

// The pauses between rounds of requests, and between dials on demand (SPEC.md 13.7).
const (
	minBackoff = 5 * time.Millisecond
	maxBackoff = 250 * time.Millisecond
)

// backoff returns the pause after a failure that so many others came before.
func backoff(failures int) time.Duration { return min(minBackoff<<min(failures, 10), maxBackoff) }

// RoundUp rounds up to the milliseconds of the wire, so that a wait is never shorter than the caller's.
func RoundUp(d time.Duration) time.Duration {
	return (d + time.Millisecond - 1).Truncate(time.Millisecond)
}

// timer is part of its owner, so setting it allocates nothing.
type timer struct {
	owner timerOwner
	at    Time
	turn  uint64 // timers for the same instant run in the order in which they were set
	place int    // in the heap, from 1; 0 while it is not set
}

type timerOwner interface{ onTimer() }

// onTimer makes a function the owner of a timer, at the price of an allocation.
type onTimer func()

func (f onTimer) onTimer() { f() }

func (t *timer) isSet() bool { return t.place > 0 }

// timers has all timers that are set.
type timers struct {
	heap  timerHeap
	turns uint64
}

// set moves a timer to at, or stops it if at is Never.
func (ts *timers) set(t *timer, owner timerOwner, at Time) {
	if at == Never {
		ts.stop(t)
		return
	}
	if t.isSet() && t.at == at {
		return
	}
	ts.turns++
	t.owner = owner
	t.at = at
	t.turn = ts.turns
	if t.isSet() {
		heap.Fix(&ts.heap, t.place-1)
		return
	}
	heap.Push(&ts.heap, t)
}

// setBy moves a timer to at, unless it runs sooner anyway.
func (ts *timers) setBy(t *timer, owner timerOwner, at Time) {
	if !t.isSet() || t.at > at {
		ts.set(t, owner, at)
	}
}

func (ts *timers) stop(t *timer) {
	if t.isSet() {
		heap.Remove(&ts.heap, t.place-1)
	}
}

func (ts *timers) next() Time {
	if len(ts.heap) == 0 {
		return Never
	}
	return ts.heap[0].at
}

// run runs the timers that are due, including those that become due meanwhile.
func (ts *timers) run(now Time) {
	for ts.next() <= now {
		t := ts.heap[0]
		ts.stop(t)
		t.owner.onTimer()
	}
}

// timerHeap implements heap.Interface.
type timerHeap []*timer

func (h timerHeap) Len() int { return len(h) }

func (h timerHeap) Less(i, j int) bool {
	if h[i].at != h[j].at {
		return h[i].at < h[j].at
	}
	return h[i].turn < h[j].turn
}

func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place = i + 1
	h[j].place = j + 1
}

func (h *timerHeap) Push(item any) {
	t := item.(*timer)
	*h = append(*h, t)
	t.place = len(*h)
}

func (h *timerHeap) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	t.place = 0
	return t
}
