package cluster

import "github.com/stile-lock/stile/conformance/suite"

// mayHaveSplit reports whether a stall of this machine may have made two nodes active, or lost a change (SPEC.md 12.6).
func (s *scenario) mayHaveSplit() bool {
	return !s.w.Target.Has["quorum"] && s.w.Stalled() > suite.Stalled
}

// mayHaveTwoHolders reports whether SPEC.md allows two holders of a key after what has happened to the cluster.
func (s *scenario) mayHaveTwoHolders() bool {
	return s.askedApart && !s.w.Target.Has["quorum"] || s.mayHaveSplit()
}

// expectSafe is Expect for a check against two holders or a falling token. Its failure is final, unless a stall explains it.
func (s *scenario) expectSafe(ok bool, expected, seen string) error {
	if ok || s.mayHaveSplit() {
		return s.w.Expect(ok, expected, seen)
	}
	return s.w.Unsafe(expected, seen)
}
