package client

import (
	"slices"
	"strings"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/internal/scripted"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/conformance/testee"
	"github.com/stile-lock/stile/protocol"
)

// registerExit has the steps of the profile exit.
func (s *scenario) registerExit(sc *godog.ScenarioContext) {
	const who = `([A-Z][a-z]+)`
	step(sc, `the client frees its keys ([\d.]+) s after its exit`, func(delay string) {
		s.dial.FreeAfterExitMS = testee.Milliseconds(seconds(delay))
	})
	step(sc, `the client has a lifeline`, s.hasLifeline)
	step(sc, `the program is killed`, func() {
		s.act()
		s.session.Crash()
	})
	step(sc, `the server ends its half of the lifeline`, func() error {
		s.act()
		return s.cur.Conn.CloseWrite()
	})
	step(sc, who+` detaches the lock, and the program exits at once`, func(name string) error {
		return s.begins(name, "detach", testee.Request{Do: "detach", Lock: s.caller(name).lock, Exit: true})
	})
	step(sc, `the lifeline (is reset|closes in order)`, s.lifelineEnds)
	step(sc, `each nonce begins with the tie of the lifeline`, s.noncesAreTied)
	step(sc, `no nonce begins with its tie`, s.noncesAreNotTied)
	step(sc, `the first X was answered before that`, s.followsTheProbe)
	step(sc, `the client has been told that a connection is indirect`, s.toldIndirect)
}

// hasLifeline makes the X of an open lifeline the current line. The client resets a probe after the answer, so an X
// whose connection stays open is that of a lifeline.
func (s *scenario) hasLifeline() error {
	var open []*entry
	isOpen := func() bool {
		open = s.net.Lines(func(e *entry) bool { return e.Op() == "X" && e.Conn.Open() })
		return len(open) > 0
	}
	deadline := s.w.Now() + suite.Answer
	for {
		found, err := s.net.Wait(deadline-s.w.Now(), isOpen)
		if err != nil {
			return err
		}
		if !found {
			return s.w.Fail("a connection with an X that stays open", "none"+s.received())
		}
		s.cur = open[len(open)-1]
		// The kernel resets a connection with unread input, so the client needs time to read its answers.
		err = s.w.Sleep(suite.Quiet)
		if err != nil {
			return err
		}
		if s.cur.Conn.Open() {
			break
		}
	}
	addr := s.cur.Conn.RemoteAddr()
	right := s.cur.Key() == addr && leaseOf(s.cur).Milliseconds() == *s.dial.FreeAfterExitMS
	return s.w.Expect(right, "an X with the address "+addr+" and the option's delay", s.cur.Text)
}

func (s *scenario) lifelineEnds(how string) error {
	if err := s.givenUp(""); err != nil {
		return err
	}
	end := s.ends(s.cur.Conn)[0]
	return s.w.Expect(end.Reset == (how == "is reset"), "that the lifeline "+how, end.Text)
}

func (s *scenario) noncesAreTied() error {
	tie := s.cur.Field(2)
	acquires := s.net.Lines(func(e *entry) bool { return e.Op() == "A" })
	i := slices.IndexFunc(acquires, func(e *entry) bool { return !strings.HasPrefix(nonce(e), tie) })
	if i >= 0 {
		return s.w.Fail("a nonce that begins with "+tie, acquires[i].Text)
	}
	return nil
}

func (s *scenario) noncesAreNotTied() error {
	tie := s.cur.Field(2)
	tied := s.net.Lines(func(e *entry) bool { return e.Op() == "A" && strings.HasPrefix(nonce(e), tie) })
	if len(tied) > 0 {
		return s.w.Fail("a probe, whose tie no nonce uses", s.cur.Text+" and "+tied[0].Text)
	}
	return nil
}

func (s *scenario) followsTheProbe() error {
	events := s.net.Entries(func(e *entry) bool { return e == s.cur || e.Kind == scripted.Answer && e.Op() == "X" })
	return s.w.Expect(events[0] != s.cur, "the lifeline to wait for the answer to the probe", s.cur.Text+" before that answer")
}

// toldIndirect waits for the answer indirect, and gives the client time to read it.
func (s *scenario) toldIndirect() error {
	isIndirect := func(e *entry) bool { return e.Kind == scripted.Answer && e.Field(2) == protocol.Indirect }
	told, err := s.net.Wait(suite.Answer, func() bool { return len(s.net.Entries(isIndirect)) > 0 })
	if err != nil {
		return err
	}
	if !told {
		return s.w.Fail("an X of a probe, and after direct an X of a lifeline", "no such X"+s.received())
	}
	return s.w.Sleep(suite.Quiet)
}
