package client

import (
	"fmt"
	"strings"
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/internal/scripted"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/conformance/testee"
	"github.com/stile-lock/stile/protocol"
)

// recordTime is the form of the times in a record (SPEC.md 13.23).
const recordTime = "2006-01-02T15:04:05.000Z"

// registerPeriods has the steps about the end of a period of once. They use the wall clock, which the testee shares.
func (s *scenario) registerPeriods(sc *godog.ScenarioContext) {
	const who = `([A-Z][a-z]+)`
	step(sc, who+` runs (\w+) once per (\d+) s, with a wait of (\d+) s`, func(name, key, period, wait string) error {
		return s.beginsOnce(name, testee.Request{Key: &key, PeriodMS: seconds(period).Milliseconds()}, seconds(wait))
	})
	step(sc, who+` runs (\w+) once per minute`, func(name, key string) error {
		return s.beginsOnce(name, testee.Request{Key: &key, Period: "minute"}, 5*time.Second)
	})
	step(sc, `(\w+) has a record with the token (\d+), whose period ends in ([\d.]+) s`, s.hasRecord)
	step(sc, `the period of that record had ended by then`, s.periodHadEnded)
	step(sc, `([\d.]+) s are left of a minute`, s.awaitsEndOfMinute)
	step(sc, `no server grants a key until ([\d.]+) s are left of that minute`, s.grantsLate)
	step(sc, `the client asks for (\w+) while more than ([\d.]+) s are left of that minute`, s.asksInTime)
	step(sc, `it is the record of the next minute`, s.isRecordOfNextMinute)
}

func (s *scenario) beginsOnce(name string, r testee.Request, wait time.Duration) error {
	r.Do = "once"
	r.WaitMS = testee.Milliseconds(wait)
	r.LeaseMS = testee.Milliseconds(30 * time.Second)
	return s.begins(name, "job", r)
}

// hasRecord tells of the record until it is released. An outage has extended its lease (SPEC.md 12.4).
func (s *scenario) hasRecord(key, token, left string) {
	s.periodEnd = time.Now().Add(seconds(left)).Truncate(time.Millisecond)
	until := s.periodEnd.UTC().Format(recordTime)
	at := s.periodEnd.Add(-time.Minute).UTC().Format(recordTime)
	value := protocol.AppendEscaped(nil, "once until="+until+" at="+at+" by=backup@host:17")
	answer := scripted.Say(fmt.Sprintf("W KEY %s 20 1 =%s", token, value), 0)
	isRelease := func(e *entry) bool { return matches("R "+key+" "+token, e) }
	stands := func() bool { return len(s.net.Lines(isRelease)) == 0 }
	for _, v := range s.net.Servers {
		v.OnIf("W", stands, answer)
	}
}

func (s *scenario) periodHadEnded() error {
	early := s.at(s.periodEnd) - s.cur.At
	return s.w.Expect(early <= suite.Way, "the record to stay until the end of its period", fmt.Sprintf("%s came %s before that", s.cur.Text, span(early)))
}

func (s *scenario) awaitsEndOfMinute(left string) error {
	s.periodEnd = time.Now().Add(seconds(left)).Truncate(time.Minute).Add(time.Minute)
	return s.w.Sleep(time.Until(s.periodEnd) - seconds(left))
}

func (s *scenario) grantsLate(left string) {
	due := s.periodEnd.Add(-seconds(left))
	grant := func(c *scripted.Conn, e *entry) {
		wait := max(time.Until(due), 0)
		scripted.Say("A KEY NEW LEASE", wait)(c, e)
	}
	for _, v := range s.net.Servers {
		v.On("A", 0, grant)
	}
}

// asksInTime makes sure that the call began in this minute's period. Otherwise a wrong client would pass.
func (s *scenario) asksInTime(key, least string) error {
	s.act()
	err := s.expect("an A of "+key, moment(""), func(e *entry) bool { return e.Op() == "A" && e.Key() == key })
	if err != nil {
		return err
	}
	left := s.at(s.periodEnd) - s.cur.At
	if left <= seconds(least) {
		return s.w.Missed("only " + span(left) + " were left of the minute when the client asked for the key")
	}
	return nil
}

func (s *scenario) isRecordOfNextMinute() error {
	end := s.periodEnd.Add(time.Minute)
	until := end.UTC().Format(recordTime)
	value := protocol.AppendUnescaped(nil, []byte(strings.TrimPrefix(s.cur.Field(4), "=")))
	fields := record.FindStringSubmatch(string(value))
	hasUntil := fields != nil && fields[1] == until
	lastsLongEnough := s.cur.At+leaseOf(s.cur) >= s.at(end)-suite.Way
	return s.w.Expect(hasUntil && lastsLongEnough, "a record whose until and lease end at "+until, s.cur.Text)
}
