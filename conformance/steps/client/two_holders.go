package client

import (
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/internal/scripted"
	"github.com/stile-lock/stile/conformance/suite"
)

// registerTwoHolders has the steps that can see a client give a lock two holders.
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
	held, err := s.isHeld(name)
	if err != nil {
		return err
	}
	return s.w.Expect(!held, name+" not to hold the lock", "the client says that it is held")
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
	return s.w.Fail("the client to leave the release to "+name+", whose work may still be running", "it has sent "+release)
}
