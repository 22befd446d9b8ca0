package client

import (
	"fmt"
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/scripted"
	"github.com/stile-lock/stile/conformance/suite"
)

// registerTwoHolders has the steps that can see a client give a lock two holders. No stall explains such a failure,
// so its scenario is not run again. A late report of a loss is not among these failures.
func (s *scenario) registerTwoHolders(sc *godog.ScenarioContext) {
	const who = `([A-Z][a-z]+)`
	step(sc, who+` does not hold the lock`, s.doesNotHold)
	step(sc, who+` does not hold the lock once its lease has ended`, s.doesNotOutlastLease)
	step(sc, `the client does not release `+who+`'s lock for ([\d.]+) s`, s.leavesReleaseToUser)
}

// latestLeaseEnd is a moment by which each lease has ended that a server has named for the caller's grant.
// A lease begins before its answer is written (SPEC.md 3.3).
func (s *scenario) latestLeaseEnd(c *caller) (end time.Duration, known bool) {
	answers := s.net.Entries(func(e *entry) bool {
		namesLease := e.Kind == scripted.Answer && (e.Op() == "A" || e.Op() == "K")
		return namesLease && e.Key() == c.key && e.Field(2) == c.token
	})
	for _, e := range answers {
		end = max(end, e.At+leaseOf(e))
	}
	return end, len(answers) > 0
}

func (s *scenario) doesNotHold(name string) error {
	c := s.caller(name)
	c.left = 0 // Only the reply to this question counts.
	asked := s.w.Now()
	held, err := s.isHeld(name)
	if err != nil || !held {
		return err
	}
	expected := name + " not to hold the lock"
	end, known := s.latestLeaseEnd(c)
	// A stall can delay the timer that ends a lock. It can't leave time on a count that ends before the lease (SPEC.md 13.11).
	outlastsLease := known && asked > end && c.left > 0
	if outlastsLease {
		return s.w.Unsafe(expected, fmt.Sprintf("the client counts on %s more, %s after the server's lease has ended", span(c.left), span(asked-end)))
	}
	return s.w.Fail(expected, "the client says that it is held")
}

func (s *scenario) doesNotOutlastLease(name string) error {
	end, known := s.latestLeaseEnd(s.caller(name))
	if !known {
		return s.w.Fail(name+" to have a token that a server has granted", "the token "+s.caller(name).token)
	}
	err := s.w.SleepUntil(end + suite.Told)
	if err != nil {
		return err
	}
	s.act()
	return s.doesNotHold(name)
}

// leavesReleaseToUser also finds a release that came before this step. It looks only for the token that the caller
// was handed, because a stalled client may have given an earlier grant back. The step is not for a block, whose
// library may end the work and then release the lock (SPEC.md 13.32).
func (s *scenario) leavesReleaseToUser(name, watched string) error {
	c := s.caller(name)
	release := "R " + c.key + " " + c.token
	released, err := s.net.Wait(seconds(watched), func() bool {
		return len(s.net.Lines(func(e *entry) bool { return matches(release, e) })) > 0
	})
	if err != nil || !released {
		return err
	}
	return s.w.Unsafe("the client to leave the release to "+name+", whose work may still be running", "it has sent "+release)
}
