package server

import (
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/internal/lines"
	"github.com/stile-lock/stile/conformance/suite"
)

// scenario is all the state of one scenario.
type scenario struct {
	w     *suite.World
	t     *target
	conns map[string]*client

	web       map[string]*webRequest
	webGrants []string // their releases

	ties      map[string]string // by client
	lifelines map[string]net.Conn

	asks   map[place]ask            // the newest acquire (or keep) of a key on a connection
	grants map[place]grant          // the newest grant
	freed  map[string]time.Duration // the earliest moment at which a key can have fallen free
	last   moment                   // the newest thing the suite did
}

// place is a key on a connection.
type place struct{ conn, key string }

// moment is when the suite did something: from just before to just after.
type moment struct{ before, after time.Duration }

type ask struct {
	moment
	wait time.Duration
}

// grant is a grant that the suite received. Its lease began between earliest and
// read.
type grant struct {
	token          uint64
	lease          time.Duration
	earliest, read time.Duration
}

// send sends request lines on a connection, in one piece, and remembers what
// their answers will be judged by.
func (s *scenario) send(conn string, requests ...string) error {
	c, err := s.on(conn)
	if err != nil {
		return err
	}
	var text strings.Builder
	for _, r := range requests {
		line, err := s.line(r)
		if err != nil {
			return err
		}
		text.WriteString(line + "\n")
	}
	whole := strings.TrimSuffix(text.String(), "\n")
	before, err := c.Write([]byte(text.String()), strings.ReplaceAll(whole, "\n", " ⏎ "))
	if err != nil {
		return err
	}
	m := moment{before, s.w.Now()}
	s.last = m
	for _, line := range strings.Split(whole, "\n") {
		f := strings.Split(line, " ")
		if len(f) < 3 {
			continue
		}
		switch f[0] {
		case "A":
			s.asks[place{conn, f[1]}] = ask{m, suite.Seconds(f[2])}
		case "K":
			s.asks[place{conn, f[1]}] = ask{m, 0}
		case "R", "C":
			s.freed[f[1]] = m.before
		}
	}
	return nil
}

// saw records a grant or a renewal.
func (s *scenario) saw(c *client, a lines.Answer) {
	p := place{c.Name, a.Key}
	switch a.Op {
	case 'A':
		s.grants[p] = grant{a.Token, a.Lease, max(s.asks[p].before, s.freed[a.Key]), a.At}
	case 'K':
		s.grants[p] = grant{a.Token, a.Lease, s.asks[p].before, a.At}
	}
}

// granted takes the answer to an acquire, which has to be a grant.
func (s *scenario) granted(conn, key string) (lines.Answer, error) {
	c, err := s.on(conn)
	if err != nil {
		return lines.Answer{}, err
	}
	return c.expect("A "+key+" TOKEN LEASE", suite.ServerAnswer)
}

func (s *scenario) grantOf(conn, key string) (grant, error) {
	g, ok := s.grants[place{conn, s.w.Key(key)}]
	if !ok {
		return g, fmt.Errorf("%s was not granted %s before", conn, key)
	}
	return g, nil
}

// notLater fails if at is more than the tolerance after due.
func (s *scenario) notLater(what string, at, due, tolerance time.Duration) error {
	return s.w.Expect(at <= due+tolerance,
		fmt.Sprintf("%s at most %d ms after %s", what, tolerance.Milliseconds(), clock(due)),
		fmt.Sprintf("it at %s, %d ms after", clock(at), (at-due).Milliseconds()))
}

func (s *scenario) notEarlier(what string, at, due time.Duration) error {
	s.w.NotEarlyBy(at - due)
	return s.w.Expect(at >= due-suite.Early,
		fmt.Sprintf("%s not before %s", what, clock(due)),
		fmt.Sprintf("it at %s, %d ms too early", clock(at), (due-at).Milliseconds()))
}

// clock is a moment as the transcript shows it.
func clock(at time.Duration) string { return fmt.Sprintf("%.3f s", at.Seconds()) }

// quiet fails if anything comes on the connection within the time.
func (s *scenario) quiet(conn string, within time.Duration) error {
	c, err := s.on(conn)
	if err != nil {
		return err
	}
	return c.Quiet(within)
}

// probe tries to acquire a key over a new connection, without queueing.
func (s *scenario) probe(key string) (lines.Answer, *client, error) {
	name := "probe"
	for n := 2; s.conns[name] != nil; n++ {
		name = fmt.Sprintf("probe%d", n)
	}
	if err := s.send(name, "A "+key+" -1 5"); err != nil {
		return lines.Answer{}, nil, err
	}
	c := s.conns[name]
	a, err := c.Answer('A', s.w.Key(key), suite.ServerAnswer)
	if err != nil {
		return a, c, c.wrong("an answer to the acquire of "+key+" without a wait", err)
	}
	s.saw(c, a)
	return a, c, nil
}
