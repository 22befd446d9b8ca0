package connlimit

import (
	"bytes"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// A connection pauses if its account is refused very often (SPEC.md 10.5). The node reads on meanwhile: it serves
// releases, renewals and pings at once, so that no holder loses a lock to a pause. It postpones acquires, watches and
// cancels until the pause ends.

// MaxPostponed is as many requests as a client should leave unanswered (SPEC.md 3.6). At one more, the node stops
// reading until the pause ends.
const MaxPostponed = 1024

// NoteRefusal counts a request that the connection's account does not allow. Any goroutine may call it.
func (c *Conn) NoteRefusal() { c.refusals.Add(1) }

// HasRefusals reports whether ChargeRefusals is due.
func (c *Conn) HasRefusals() bool { return c.refusals.Load() > 0 }

// ChargeRefusals charges the latest refusals to the connection's account, which may begin a pause.
func (c *Conn) ChargeRefusals(now locktable.Time) {
	if c.account == nil || c.state == Paused {
		return
	}
	length := c.account.Pause(time.Duration(now), int(c.refusals.Swap(0)))
	switch {
	case length == 0:
	case c.state == Placed:
		c.state, c.deadline = Paused, now+locktable.Time(length)
	case c.state == Restricted: // a pause would keep its slot from others
		c.state, c.deadline = Refused, now
	}
}

func (c *Conn) screenPaused(line Line) Verdict {
	r := line.Request
	mayWait := r.Op == protocol.OpAcquire || r.Op == protocol.OpWho || r.Op == protocol.OpCancel
	switch {
	case line.Malformed:
	case r.Op == protocol.OpPing, needsToken(r.Op) && c.mayUse(r.Key):
		return Serve
	case line.SameAccount && !c.HasPostponed():
		return Serve // the HTTP server names its next caller; postponed requests would get that name
	case mayWait && len(c.kept) < MaxPostponed:
		c.kept = append(c.kept, bytes.Clone(line.Text))
		return Skip
	}
	return ServeAfterPause
}

func (c *Conn) mayUse(key []byte) bool {
	return c.account == nil || c.account.Rules().Allows(key, false)
}

// HasPostponed reports whether lines wait for the end of a pause.
func (c *Conn) HasPostponed() bool { return c.state == Paused && len(c.kept) > 0 }

// EndPause takes a paused connection back to the state Placed. The reader must wait until the returned time, and then
// handle the postponed lines before any new line.
func (c *Conn) EndPause() (until locktable.Time, postponed [][]byte) {
	postponed = c.kept
	c.state, c.kept = Placed, nil
	return c.deadline, postponed
}
