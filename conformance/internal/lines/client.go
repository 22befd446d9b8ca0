package lines

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/internal/stalled"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/protocol"
)

// Client is a connection to a server. It matches answers to requests by op and
// key, not by the order of the lines (SPEC.md 3.2).
type Client struct {
	*Conn
	// Unread holds the answers that have arrived and that no step has taken.
	Unread []Answer
	// Filter sees each answer once, and drops it by returning false.
	Filter func(Answer) bool
}

// Answer is a parsed answer line.
type Answer struct {
	Op, For    protocol.Op
	Key        string // "" for ?
	Token      uint64
	Lease      time.Duration
	Addr, Code string
	Profiles   string
	Line
}

// Parse parses an answer line.
func Parse(l Line) (Answer, error) {
	var a protocol.Answer
	if err := protocol.ParseAnswer([]byte(strings.TrimSuffix(l.Text, "\r")), &a); err != nil {
		return Answer{}, fmt.Errorf("%q is not an answer (SPEC.md 2.4)", l.Text)
	}
	return Answer{
		Op: a.Op, For: a.For, Key: string(a.Key), Token: a.Token, Lease: a.Lease,
		Addr: string(a.Addr), Code: string(a.CodeName), Profiles: string(a.Profiles), Line: l,
	}, nil
}

// Any takes the oldest answer.
func (c *Client) Any(within time.Duration) (Answer, error) {
	return c.take(within, func(Answer) bool { return true })
}

// Answer takes the oldest answer to the op and key. It also takes `E ? ?` and
// `E op ?`, so that the caller sees that the connection is out of step.
func (c *Client) Answer(op protocol.Op, key string, within time.Duration) (Answer, error) {
	return c.take(within, func(a Answer) bool { return a.For == 0 || a.For == op && (a.Key == "" || a.Key == key) })
}

// Drain moves all lines that have arrived to Unread.
func (c *Client) Drain() { c.take(0, func(Answer) bool { return false }) }

func (c *Client) take(within time.Duration, wanted func(Answer) bool) (Answer, error) {
	if i := slices.IndexFunc(c.Unread, wanted); i >= 0 {
		a := c.Unread[i]
		c.Unread = slices.Delete(c.Unread, i, i+1)
		return a, nil
	}
	deadline := c.w.Now() + within
	for {
		l, err := c.Next(max(deadline-c.w.Now(), 0))
		if err != nil {
			return Answer{}, err
		}
		a, err := Parse(l)
		switch {
		case len(l.Text) >= protocol.MaxLine:
			return a, c.w.Fail("answers of at most 1,024 bytes, including the LF", fmt.Sprintf("%d bytes on %s", len(l.Text)+1, c.Name))
		case err != nil:
			return a, c.w.Fail("an answer in the form of SPEC.md 2.4", fmt.Sprintf("%q on %s", l.Text, c.Name))
		case !c.Filter(a):
		case wanted(a):
			return a, nil
		default:
			c.Unread = append(c.Unread, a)
		}
	}
}

// Missing turns a Silent or Closed error into the failure of the scenario, with
// the notes appended to what was seen. It returns other errors unchanged.
func (c *Client) Missing(expected string, err error, notes ...string) error {
	if !errors.As(err, new(Silent)) && !errors.As(err, new(Closed)) {
		return err
	}
	seen := []string{err.Error()}
	for _, a := range c.Unread {
		seen = append(seen, "it received "+a.Text)
	}
	failure := c.w.Fail(expected+" on "+c.Name, strings.Join(append(seen, notes...), "; "))
	silent, isSilent := errors.AsType[Silent](err)
	if !isSilent {
		return failure
	}
	// A short stall of this machine can't explain a long wait for an answer, so such a wait is marked as overdue.
	// A long stall can: it may end a lease or cause a failover, after which the server rightly lets the request wait.
	hasWaitedLong := silent.For > suite.Quiet
	hadLongStall := c.w.Stalled() >= suite.Stalled
	if hasWaitedLong && !hadLongStall {
		return stalled.Overdue(silent.For, failure)
	}
	return failure
}

// Quiet fails if a line arrives, or the connection ends, within the time.
func (c *Client) Quiet(within time.Duration) error {
	a, err := c.Any(within)
	switch {
	case err == nil:
		return c.w.Fail(fmt.Sprintf("nothing on %s for %v", c.Name, within), fmt.Sprintf("%s at %.3f s", a.Text, a.At.Seconds()))
	case errors.As(err, new(Silent)):
		return nil
	}
	return c.Missing("an open connection and no line", err)
}

// Pattern is an expected answer. TOKEN, LEASE and ADDR match any field. Extra
// fields, and the text of an error, are ignored (SPEC.md 14.2).
type Pattern struct {
	Op   protocol.Op // the op of the request
	Key  string
	Text string
}

// NewPattern reads a pattern from a feature file. expand replaces its
// placeholders, given the index of the key among the fields.
func NewPattern(text string, expand func(text string, key int) (string, error)) (Pattern, error) {
	key := 1
	if text[0] == 'E' || text[0] == 'M' {
		key = 2
	}
	line, err := expand(text, key)
	f := strings.Split(line, " ")
	if len(f) <= key {
		return Pattern{}, fmt.Errorf("%q is not an answer", text)
	}
	p := Pattern{Op: protocol.Op(f[key-1][0]), Key: f[key], Text: line}
	if f[0] == "T" {
		p.Op = 'A'
	}
	return p, err
}

// Matches reports whether the answer matches the pattern.
func (p Pattern) Matches(a Answer) bool {
	got := strings.Split(strings.TrimSuffix(a.Text, "\r"), " ")
	for i, want := range strings.Split(p.Text, " ") {
		if i >= len(got) || want != "TOKEN" && want != "LEASE" && want != "ADDR" && want != got[i] {
			return false
		}
	}
	return true
}
