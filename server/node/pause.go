package node

import (
	"bytes"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/locktable"
)

// A connection pauses if its account is refused very often (SPEC.md 10.5). The node reads on meanwhile: it serves
// releases, renewals and pings at once, and postpones acquires, watches and cancels until the pause ends.

// maxPostponed is as many requests as a client should leave unanswered (SPEC.md 3.6). At one more, the node stops
// reading until the pause ends.
const maxPostponed = 1024

// pause is the part of a connection that only its reader uses while it pauses.
type pause struct {
	until     locktable.Time // 0: it does not pause
	postponed [][]byte
}

// pace charges the connection's latest refusals to its account, which may begin a pause.
func (c *conn) pace() {
	a := c.account.Load()
	if a == nil || c.pause.until != 0 {
		return
	}
	now := c.n.now()
	length := a.Pause(time.Duration(now), int(c.toPace.Swap(0)))
	switch {
	case length == 0:
	case c.over != "": // a pause would keep its slot from others
		c.stayFor(0)
		c.restriction.ending = true
	default:
		c.pause.until = now + locktable.Time(length)
	}
}

// handlePaused is handle during a pause. It also returns the time that counts for the next lines.
func (c *conn) handlePaused(now locktable.Time, line []byte) (next locktable.Time, goOn bool) {
	r := &c.req.Request
	wellFormed := protocol.ParseRequest(line, r) == 0
	mayWait := r.Op == protocol.OpAcquire || r.Op == protocol.OpWho || r.Op == protocol.OpCancel
	switch {
	case !wellFormed:
	case r.Op == protocol.OpPing, needsToken(r.Op) && c.account.Load().Rules().Allows(r.Key, false):
		return now, c.handle(now, line)
	case r.Op == protocol.OpHello && len(c.pause.postponed) == 0 && c.hasAccountOf(r.Secret):
		return now, c.handle(now, line) // the HTTP server names its next caller
	case mayWait && len(c.pause.postponed) < maxPostponed:
		c.pause.postponed = append(c.pause.postponed, bytes.Clone(line))
		return now, true
	}
	if !c.endPause() {
		return now, false
	}
	now = c.n.now()
	return now, c.handle(now, line)
}

func (c *conn) hasAccountOf(secret []byte) bool {
	a, _ := c.identify(secret)
	return a == c.account.Load()
}

// endPause waits for the end of the pause, and handles the postponed requests. It reports false if the connection
// must be closed.
func (c *conn) endPause() bool {
	ended := c.pause
	c.pause = pause{}
	c.endTurn()
	c.wait(ended.until, c.n.stopped)
	c.held = true
	now := c.n.now()
	defer c.endTurn()
	for i, line := range ended.postponed {
		if i%turnLines == 0 {
			now = c.nextTurn(now, i == 0)
		}
		if !c.handle(now, line) {
			return false
		}
	}
	return true
}
