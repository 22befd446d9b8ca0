//go:build linux

package faults

import (
	"fmt"
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// noticeableStall is a delay of this process at which a heartbeat of the nodes may be late, too.
const noticeableStall = failureTimeout / 5

// stalls records when the machine was too busy to keep the time. rig.Stalls is exact to a
// millisecond, which costs more CPU than several runs side by side can spare.
type stalls struct {
	last  atomic.Pointer[time.Time] // the end of the latest stall
	quit  chan struct{}
	count chan int
}

func watchStalls(record *judge.Record) *stalls {
	s := &stalls{quit: make(chan struct{}), count: make(chan int)}
	s.last.Store(&time.Time{})
	go func() {
		const nap = 25 * time.Millisecond
		count := 0
		for from := time.Now(); ; {
			select {
			case <-s.quit:
				s.count <- count
				return
			case <-time.After(nap):
			}
			to := time.Now()
			if to.Sub(from) > nap+noticeableStall {
				// The nodes draw their conclusions within a failure timeout.
				record.AddWindow(judge.Window{Event: judge.Stall, From: from, To: to.Add(failureTimeout)})
				s.last.Store(&to)
				count++
			}
			from = to
		}
	}()
	return s
}

// since reports whether the machine has stalled since a time.
func (s *stalls) since(t time.Time) bool { return s.last.Load().After(t) }

// stop ends the watching, and returns the number of stalls.
func (s *stalls) stop() int {
	close(s.quit)
	return <-s.count
}

// overloaded reports whether many programs have waited for each CPU in the last minute. A process
// that mostly sleeps is then still woken in time, while one that computes is slow.
func overloaded() bool {
	text, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return false
	}
	var load float64
	_, err = fmt.Sscan(string(text), &load)
	return err == nil && load > float64(8*runtime.NumCPU())
}
