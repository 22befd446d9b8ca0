package server

import (
	"time"

	"github.com/stile-lock/stile/protocol"
)

var bugTimerOutlivesRelease = add(Mutant{Name: "timer-outlives-release", Clause: "7.3", // the timer of a released lease ends the next holder's lease
	Fails: []string{"S-7.3-history"}})

// leaveTimer implements bugTimerOutlivesRelease, for the grant that is being released.
func (s *Server) leaveTimer(k *key) {
	if s.bug != bugTimerOutlivesRelease {
		return
	}
	s.after(time.Until(k.held.end), func() {
		if k.held != nil {
			s.over(k)
		}
	})
}

// The timers of these servers count 31 bits of milliseconds. As in JavaScript, a longer timer fires at once.
var (
	noMaximum = Config{Longest: protocol.MaxSeconds}

	bugLongLeaseOverflows = add(Mutant{Name: "long-lease-overflows", Clause: "7.3", On: noMaximum,
		Fails: []string{"S-7.3-history"}, Sometimes: []string{"S-4.3-lease-granted"}})
	bugLongKeepOverflows = add(Mutant{Name: "long-keep-overflows", Clause: "7.3", On: noMaximum, // only the timer of a keep
		Fails: []string{"S-7.3-history"}, Sometimes: []string{"S-4.3-lease-granted"}})
)

// overflowing returns the time after which a lease ends if the server has this one of these bugs.
func (s *Server) overflowing(bug string, lease time.Duration) time.Duration {
	if s.bug == bug && lease >= 1<<31*time.Millisecond {
		return time.Millisecond
	}
	return lease
}
