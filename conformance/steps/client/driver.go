package client

import (
	"context"
	"errors"
	"time"

	"github.com/stile-lock/stile/conformance/internal/stalled"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/conformance/testee"
)

// driver tells one testee what to do, within one scenario.
type driver struct {
	name    string // in the transcript, if there are several
	w       *suite.World
	program testee.Program
	session *testee.Session
}

// at is a moment as a time of the scenario.
func (d *driver) at(t time.Time) time.Duration { return d.w.Now() - time.Since(t) }

func (d *driver) recorder() testee.Recorder {
	if d.name == "" {
		return d.w
	}
	return named{d.w, d.name}
}

// named writes a name into the transcript in place of "testee".
type named struct {
	w    *suite.World
	name string
}

func (n named) Sent(_, line string)                { n.w.Sent(n.name, line) }
func (n named) Received(_, line string)            { n.w.Received(n.name, line) }
func (n named) Note(_, format string, args ...any) { n.w.Note(n.name, format, args...) }

// open starts the testee.
func (d *driver) open() error {
	if d.session != nil {
		return nil
	}
	session, err := testee.Open(d.w.Context(), d.program, d.recorder())
	d.w.Started()
	if err != nil {
		if d.w.Context().Err() != nil {
			return d.w.Stopped()
		}
		return d.w.NotJudged("%v", err)
	}
	d.session = session
	d.w.Cleanup(func(context.Context) { session.Close() })
	return nil
}

// sessionError converts the end of the session into the step's error.
func (d *driver) sessionError(err error) error {
	var died testee.Died
	if errors.As(err, &died) {
		return d.w.Fail("the client to go on", died.How)
	}
	return d.w.NotJudged("the testee violates TESTEE.md: %v", err)
}

// send sends a request to the testee.
func (d *driver) send(r testee.Request) (*testee.Call, error) {
	if d.session == nil {
		return nil, errors.New("the client was not given any servers")
	}
	c, err := d.session.Send(r)
	if err != nil {
		return nil, d.sessionError(err)
	}
	return c, nil
}

// errNoReply is the error of await when nothing came.
var errNoReply = errors.New("no reply")

// hung is the failure for a request that needs next to no time, and has had no reply within suite.Answer.
func (d *driver) hung(expected string, c *testee.Call) error {
	return stalled.Overdue(suite.Answer, d.w.Fail(expected, d.session.Hung(c, suite.Answer)))
}

// await waits for a reply, up to a limit. What the driver could not do, or does
// not support, can't be judged.
func (d *driver) await(c *testee.Call, limit time.Duration) (testee.Reply, time.Duration, error) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-c.Done():
	case <-d.session.Ended():
		select {
		case <-c.Done():
		default:
			return testee.Reply{}, 0, d.sessionError(d.session.Err())
		}
	case <-timer.C:
		return testee.Reply{}, 0, errNoReply
	case <-d.w.Context().Done():
		return testee.Reply{}, 0, d.w.Stopped()
	}
	r, t := c.Reply()
	switch {
	case r.Failed != "":
		return r, 0, d.w.NotJudged("the testee could not do %s: %s", c.Request.Do, r.Failed)
	case r.Unsupported != "":
		return r, 0, d.w.NotJudged("the testee does not support %s: %s", c.Request.Do, r.Unsupported)
	}
	return r, d.at(t), nil
}
