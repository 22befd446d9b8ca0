package server

import "time"

var (
	bugLateKeepCounts = add(Mutant{Name: "late-keep-counts", Clause: "7.2", // a former holder's keep is refused, and sets the next holder's lease
		Fails: []string{"S-7.3-history"}})
	bugLateFinishCounts = add(Mutant{Name: "late-finish-counts", Clause: "7.2", // the same for an F
		Fails: []string{"S-7.3-history"}})
)

// refusedTooLate implements one of these bugs, for a request that is about to be answered not-held.
func (s *Server) refusedTooLate(bug string, k *key, token uint64, lease time.Duration) {
	if s.bug == bug && k.held != nil && s.isPast(k, token) {
		s.lease(k, k.held, lease)
	}
}
