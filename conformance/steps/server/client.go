package server

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/stile-lock/stile/conformance/internal/lines"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/protocol"
)

// client is a connection of the scenario.
type client struct {
	lines.Client
	s    *scenario
	owed int // answers that read has stopped waiting for
}

// wanted drops the late answers to the lines that read sends.
func (c *client) wanted(a lines.Answer) bool {
	if c.owed == 0 || a.Key != "settle" && a.Key != c.s.w.Key("settle") {
		return true
	}
	c.owed--
	return false
}

// wrong returns the failure for a missing answer. It lists what other connections
// have received, which is usually a grant out of order.
func (c *client) wrong(expected string, err error) error {
	var notes []string
	for _, name := range slices.Sorted(maps.Keys(c.s.conns)) {
		if other := c.s.conns[name]; other != c {
			other.Drain()
			for _, a := range other.Unread {
				notes = append(notes, fmt.Sprintf("meanwhile %s received %s at %s", name, a.Text, clock(a.At)))
			}
		}
	}
	return c.Missing(expected, err, notes...)
}

// expect takes the answer that the pattern is about and compares it.
func (c *client) expect(pattern string, within time.Duration) (lines.Answer, error) {
	p, err := lines.NewPattern(pattern, c.s.expand)
	if err != nil {
		return lines.Answer{}, err
	}
	a, err := c.Answer(p.Op, p.Key, within)
	if err != nil {
		return a, c.wrong(p.Text, err)
	}
	if !p.Matches(a) {
		return a, c.s.w.Fail(p.Text+" on "+c.Name, a.Text)
	}
	c.s.saw(c, a)
	return a, nil
}

// settle gives the server time to see the end of a connection.
func (s *scenario) settle() error { return s.w.Sleep(suite.Settle) }

// read waits until the server has read everything sent on the connection, which
// fixes the order of the queue (SPEC.md 6.2). It sends one more line and waits for
// its answer. A missing answer is left for later steps to judge.
func (s *scenario) read(conn string) error {
	c, op, line := s.conns[conn], protocol.Op('R'), "R settle 1"
	key := s.w.Key("settle")
	if s.w.Target.Has["ping"] {
		op, line, key = 'P', "P settle", "settle"
	}
	line, err := s.line(line)
	if err != nil {
		return err
	}
	if _, err := c.Send(line); err != nil {
		return err
	}
	a, err := c.Answer(op, key, suite.Quiet)
	var silent lines.Silent
	var closed lines.Closed
	switch {
	case errors.As(err, &silent):
		c.owed++
		return nil
	case errors.As(err, &closed):
		return nil
	case err == nil && a.For == 0:
		c.Unread = slices.Insert(c.Unread, 0, a)
	}
	return err
}
