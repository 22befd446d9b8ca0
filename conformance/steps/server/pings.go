package server

import (
	"fmt"
	"slices"
	"time"

	"github.com/stile-lock/stile/conformance/internal/lines"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/protocol"
)

// pingSteps has the steps that count a lease as a client does after a wait (SPEC.md 13.11).
func (s *scenario) pingSteps(step func(string, any)) {
	step(`^WHO sends one ping after the other until he is granted (\S+)$`, s.pingsUntilGranted)
	step(`^WHO tries (\S+) again and again, and gets it only when the lease of WHO has passed since that ping$`, s.freeAfterCount)
}

// pingsUntilGranted takes the last ping that was answered before the grant as the earliest start of the lease.
func (s *scenario) pingsUntilGranted(conn, key string) error {
	c, err := s.on(conn)
	if err != nil {
		return err
	}
	isGrant := func(a lines.Answer) bool { return a.For == protocol.OpAcquire }
	deadline := s.w.Now() + suite.ServerAnswer
	var lastPing time.Duration
	for n := 1; s.w.Now() < deadline; n++ {
		word := fmt.Sprintf("ping%d", n)
		sent, err := c.Send("P " + word)
		if err != nil {
			return err
		}
		_, err = c.Answer(protocol.OpPing, word, suite.ServerAnswer)
		if err != nil {
			return c.wrong("P "+word, err)
		}
		if slices.ContainsFunc(c.Unread, isGrant) {
			break
		}
		lastPing = sent
		err = s.w.Sleep(suite.PollsApart)
		if err != nil {
			return err
		}
	}
	_, err = s.granted(conn, key)
	if err != nil {
		return err
	}
	at := place{conn, s.w.Key(key)}
	g := s.grants[at]
	g.earliest = max(g.earliest, lastPing)
	s.grants[at] = g
	return nil
}

// freeAfterCount does not queue, because a server that writes each waiter's grant late would hide the early end of the lease.
func (s *scenario) freeAfterCount(conn, key, holder string) error {
	before, err := s.grantOf(holder, key)
	if err != nil {
		return err
	}
	deadline := before.read + before.lease + suite.ServerAnswer
	for s.w.Now() < deadline {
		err = s.send(conn, "A "+key+" -1 5")
		if err != nil {
			return err
		}
		c := s.conns[conn]
		a, err := c.Answer(protocol.OpAcquire, s.w.Key(key), suite.ServerAnswer)
		if err != nil {
			return c.wrong("an answer to the acquire of "+key+" without a wait", err)
		}
		s.saw(c, a)
		if a.Op == protocol.OpAcquire {
			return s.notEarlier(conn+" to be granted "+key, a.At, before.earliest+before.lease)
		}
		err = s.w.Sleep(suite.PollsApart)
		if err != nil {
			return err
		}
	}
	return s.w.Fail(conn+" to be granted "+key+" after the lease of "+holder, "no grant until "+clock(deadline))
}
