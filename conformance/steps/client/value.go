package client

import (
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/internal/scripted"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/conformance/testee"
	"github.com/stile-lock/stile/protocol"
)

// registerValue has the steps of the profile value.
func (s *scenario) registerValue(sc *godog.ScenarioContext) {
	const who = `([A-Z][a-z]+)`
	step(sc, who+` acquires (\w+) with the value (.+)`, s.acquiresValue)
	step(sc, who+` acquires the keys "(.+)"(?: with a (wait|lease) of ([\d.]+) s)?`, s.acquiresAll)
	step(sc, who+` asks who holds (\w+)`, func(name, key string) error {
		return s.begins(name, "question", testee.Request{Do: "holder", Key: &key})
	})
	step(sc, who+` watches (\w+) for (\d+) holders`, func(name, key string, count int) error {
		return s.begins(name, "question", testee.Request{Do: "watch", Key: &key, Count: count})
	})
	step(sc, who+` runs (\w+) once per (\d+) s(, and the job fails|)`, s.runsOnce)
	step(sc, who+` is told of (.+)`, s.isToldOf)
	step(sc, `the keys were acquired one after the other: "(.+)"`, s.acquiredInTurn)
	step(sc, `each server refuses each try`, func() error {
		s.noTries = true
		return s.each(func(v *scripted.Server) { v.OnLine("A", isTry, scripted.Say("T KEY", 0)) })("each server")
	})
	step(sc, `another client holds (\w+)`, s.heldByAnother)
	step(sc, `the client holds no key`, s.holdsNoKey)
	step(sc, `it is the record of a period of (\d+) s`, s.isRecord)
	step(sc, `no server has received a line besides H, P, W, A and F`, func() error { return s.only("H", "P", "W", "A", "F") })
}

// begins sends a caller's request, which later steps know as what.
func (s *scenario) begins(name, what string, r testee.Request) error {
	s.act()
	call, err := s.send(r)
	if err != nil {
		return err
	}
	c := s.caller(name)
	c.calls[what], c.began = call, s.at(call.SentAt)
	return nil
}

func (s *scenario) acquiresValue(name, key, quoted string) error {
	value, err := unquote(quoted)
	if err != nil {
		return err
	}
	return s.acquire(name, testee.Request{Key: &key, WaitMS: new(int64), LeaseMS: testee.Milliseconds(30 * time.Second), Value: hex.EncodeToString([]byte(value))})
}

func (s *scenario) acquiresAll(name, keys, what, d string) error {
	r := testee.Request{Do: "acquire_all", Keys: strings.Fields(keys), WaitMS: new(int64), LeaseMS: testee.Milliseconds(30 * time.Second)}
	switch what {
	case "wait":
		r.WaitMS = testee.Milliseconds(seconds(d))
	case "lease":
		r.LeaseMS = testee.Milliseconds(seconds(d))
	}
	if err := s.begins(name, "acquire", r); err != nil {
		return err
	}
	c := s.caller(name)
	c.key, c.lock = slices.Max(r.Keys), c.calls["acquire"].Request.ID
	return nil
}

func (s *scenario) runsOnce(name, key, period, fails string) error {
	return s.begins(name, "job", testee.Request{
		Do: "once", Key: &key, PeriodMS: seconds(period).Milliseconds(), Fail: fails != "",
		WaitMS: testee.Milliseconds(time.Second), LeaseMS: testee.Milliseconds(30 * time.Second),
	})
}

// told is the reply to holder, watch or once in the words of the feature file.
func told(r testee.Reply) string {
	switch {
	case r.By != "":
		return r.Result + " by " + r.By
	case r.Result != "":
		return r.Result
	case r.Seen != nil:
		var all []string
		for _, holder := range *r.Seen {
			all = append(all, told(holder))
		}
		return strings.Join(all, ", ")
	case r.Held == nil:
		return "nothing: " + describe(r)
	case !*r.Held:
		return "nobody"
	case r.Value == "":
		return fmt.Sprintf("%s of %d", r.Token, r.Holders)
	}
	value, err := hex.DecodeString(r.Value)
	if err != nil {
		return "a value that is not hexadecimal: " + r.Value
	}
	return fmt.Sprintf("%s of %d with %q", r.Token, r.Holders, value)
}

func (s *scenario) isToldOf(name, want string) error {
	what := "question"
	if s.caller(name).calls[what] == nil {
		what = "job"
	}
	expected := name + " to be told of " + want
	r, _, err := s.end(name, what, expected, suite.Answer)
	if err != nil {
		return err
	}
	return s.w.Expect(told(r) == want, expected, "told of "+told(r))
}

func isTry(e *entry) bool { return e.Kind == scripted.Line && e.Op() == "A" && e.Field(2) == "-1" }

func (s *scenario) refusedTry(e *entry) bool { return s.noTries && isTry(e) }

func (s *scenario) heldByAnother(key string) error {
	return s.each(func(v *scripted.Server) {
		v.OnLine("A", func(e *entry) bool { return e.Key() == key }, func(c *scripted.Conn, e *entry) {
			if isTry(e) {
				c.Answer(e, "T KEY")
			}
		})
	})("each server")
}

// holdsNoKey wants a release or a cancel behind each grant.
func (s *scenario) holdsNoKey() error {
	if err := s.w.Sleep(suite.AtOnce); err != nil {
		return err
	}
	for _, grant := range s.net.Entries(func(e *entry) bool { return e.Kind == scripted.Answer && e.Field(0) == "A" }) {
		if len(s.net.Lines(func(e *entry) bool { return e.Key() == grant.Key() && (e.Op() == "R" || e.Op() == "C") })) == 0 {
			return s.w.Fail("the client to hold no later key while it waits, or two calls can deadlock", "it keeps "+grant.Text)
		}
	}
	return nil
}

func (s *scenario) acquiredInTurn(keys string) error {
	var want, got []string
	for _, key := range strings.Fields(keys) {
		want = append(want, "asks for "+key, "gets "+key)
	}
	for _, e := range s.net.Entries(func(e *entry) bool { return e.Op() == "A" && e.Field(0) != "T" && !s.refusedTry(e) }) {
		verb := "gets "
		if e.Kind == scripted.Line {
			verb = "asks for "
		}
		got = append(got, verb+e.Key())
	}
	return s.w.Expect(slices.Equal(got, want), "the client "+strings.Join(want, ", "), strings.Join(got, ", "))
}

var record = regexp.MustCompile(`^once until=(\S{24}) at=(\S{24}) by=\S+$`)

func (s *scenario) isRecord(d string) error {
	value := protocol.AppendUnescaped(nil, []byte(strings.TrimPrefix(s.cur.Field(4), "=")))
	expected := "a record as in SPEC.md 13.23, whose until and lease end " + d + " s after the call"
	fields := record.FindStringSubmatch(string(value))
	if fields == nil {
		return s.w.Fail(expected, s.cur.Text)
	}
	// The call and the record were made since the client started.
	least := seconds(d) - (s.cur.At - s.started) - suite.Way
	fits := func(left time.Duration) bool { return left >= least && left <= seconds(d)+suite.Way }
	until, untilErr := time.Parse(recordTime, fields[1])
	at, atErr := time.Parse(recordTime, fields[2])
	return s.w.Expect(untilErr == nil && atErr == nil && fits(until.Sub(at)) && fits(leaseOf(s.cur)) && time.Since(at).Abs() < time.Minute, expected, s.cur.Text)
}
