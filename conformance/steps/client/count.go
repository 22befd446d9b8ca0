package client

import (
	"fmt"
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/suite"
)

// registerCount has the steps about a lock's count (SPEC.md 13.11) that measure no time, and so hold on a busy machine.
func (s *scenario) registerCount(sc *godog.ScenarioContext) {
	const who = `([A-Z][a-z]+)`
	step(sc, who+` holds (\w+), and has renewed it for ([\d.]+) s`, s.hasRenewed)
	step(sc, who+` counts on the lock for no more than ([\d.]+) s(?:, if its token is (\d+))?`, s.countsNoMore)
	step(sc, who+` still holds the lock`, s.stillHolds)
	step(sc, who+` is told that the lock is lost`, s.toldLostSoon)
	step(sc, who+` was not told that the lock is lost`, s.notToldLost)
}

func (s *scenario) hasRenewed(name, key, lease string) error {
	err := s.holds(name, key, "")
	if err != nil {
		return err
	}
	err = s.keeps(name, lease)
	if err != nil {
		return err
	}
	return s.endsWell(name, "keep", "")
}

// countsNoMore judges what the client last said to be left of its count.
func (s *scenario) countsNoMore(name, most, onlyToken string) error {
	c := s.caller(name)
	if onlyToken != "" && c.token != onlyToken {
		return nil
	}
	_, err := s.lockEnd(name)
	if err != nil {
		return err
	}
	expected := fmt.Sprintf("the client to count on the lock for no more than %s s", most)
	return s.w.Expect(c.left.Truncate(time.Millisecond) <= seconds(most), expected, "it counts on "+span(c.left))
}

// stillHolds first gives the client time to read what the servers have sent.
func (s *scenario) stillHolds(name string) error {
	err := s.w.Sleep(suite.AtOnce)
	if err != nil {
		return err
	}
	held, err := s.isHeld(name)
	if err != nil {
		return err
	}
	return s.w.Expect(held, name+" to hold the lock", "the client says that it is not held")
}

func (s *scenario) toldLostSoon(name string) error {
	_, err := s.lostAt(name, name+" to be told that the lock is lost", s.mark+suite.Answer)
	return err
}

func (s *scenario) notToldLost(name string) error {
	at, lost, _ := s.session.Lost(s.caller(name).lock)
	if lost {
		return s.w.Fail(name+" not to be told that the lock is lost", "told so at "+span(s.at(at)))
	}
	return nil
}
