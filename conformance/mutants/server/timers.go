package server

import "time"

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
