// Package histogram counts durations in buckets. It reads no clock.
package histogram

import (
	"sync/atomic"
	"time"
)

// Bounds are the upper bounds of the buckets, included. One more bucket counts longer durations.
var Bounds = [...]time.Duration{
	10 * time.Microsecond, 25 * time.Microsecond, 50 * time.Microsecond,
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	1 * time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	1 * time.Second, 2500 * time.Millisecond, 5 * time.Second,
	10 * time.Second, 30 * time.Second, 1 * time.Minute,
	5 * time.Minute, 15 * time.Minute, 1 * time.Hour,
}

const buckets = len(Bounds) + 1

// bucket returns the number of the bucket of d. A negative duration counts as 0.
func bucket(d time.Duration) int {
	i := 0 // most durations are in one of the first buckets
	for i < len(Bounds) && d > Bounds[i] {
		i++
	}
	return i
}

// Counts is a histogram for one goroutine at a time. The zero value is empty.
type Counts struct {
	N [buckets]uint64
	// Sum is in nanoseconds. It is a float, as a million leases of days would overflow an int64.
	Sum float64
}

// Observe counts d.
func (c *Counts) Observe(d time.Duration) {
	c.N[bucket(d)]++
	if d > 0 {
		c.Sum += float64(d)
	}
}

// Add adds the counts of another histogram.
func (c *Counts) Add(o *Counts) {
	for i := range c.N {
		c.N[i] += o.N[i]
	}
	c.Sum += o.Sum
}

// Count is how many durations were counted.
func (c *Counts) Count() (n uint64) {
	for _, b := range c.N {
		n += b
	}
	return n
}

// Shared is a histogram for concurrent use. It is fast as long as one processor uses it, so use
// several and add them up.
type Shared struct {
	n   [buckets]atomic.Uint64
	sum atomic.Uint64 // nanoseconds
	_   [6]uint64     // the next one begins on another cache line
}

// Observe counts d.
func (s *Shared) Observe(d time.Duration) {
	s.n[bucket(d)].Add(1)
	if d > 0 {
		s.sum.Add(uint64(d))
	}
}

// AddTo adds the counts to c.
func (s *Shared) AddTo(c *Counts) {
	for i := range s.n {
		c.N[i] += s.n[i].Load()
	}
	c.Sum += float64(s.sum.Load())
}
