package clusterloop

import (
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

var (
	clockOrigin = time.Now()
	sinceBoot   = bootClock{measure: measureBootOffset}
)

// clock also runs while the machine sleeps.
func clock() time.Duration {
	now := time.Now()
	return sinceBoot.at(now.Sub(clockOrigin), time.Duration(now.UnixNano())) + time.Hour // above 0 also right after boot
}

// bootClock is CLOCK_BOOTTIME without a system call for each request. Its offset from the monotonic
// clock changes only while the machine sleeps. A sleep also moves the wall clock against the monotonic clock, and both are
// cheap to read. So the offset is measured again only after such a move.
type bootClock struct {
	measure func() time.Duration // returns the offset, or less

	mu                 sync.Mutex   // for writing
	offset, wallOffset atomic.Int64 // as of the last measure
}

// at returns the time since boot for a reading of the other two clocks.
func (c *bootClock) at(monotonic, wall time.Duration) time.Duration {
	moved := wall - monotonic - time.Duration(c.wallOffset.Load())
	if moved.Abs() > time.Millisecond {
		c.mu.Lock()
		c.offset.Store(max(c.offset.Load(), int64(c.measure())))
		c.wallOffset.Store(int64(wall - monotonic)) // last, so that nobody uses the old offset meanwhile
		c.mu.Unlock()
	}
	return monotonic + time.Duration(c.offset.Load())
}

func measureBootOffset() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		panic("no boot-time clock: " + err.Error())
	}
	return time.Duration(t.Nano()) - time.Since(clockOrigin)
}
