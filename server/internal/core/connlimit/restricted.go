package connlimit

import (
	"bytes"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// A connection over a limit is restricted: it may renew and release locks, so that no holder loses a lock to a
// limit. Whatever else it asks for ends it with `limit` (SPEC.md 11.5).

// How long a restricted connection stays open after each of these events.
const (
	// AfterOpening is short, as clients and other nodes send their first line at once.
	AfterOpening = 250 * time.Millisecond
	afterHello   = time.Second
	// AfterChange is longer than the HTTP server of another node keeps an idle connection.
	AfterChange = 15 * time.Second
	// A client with waiting calls asks on each new connection at once, but repeats its renewals only every 200 ms.
	afterAcquire = 250 * time.Millisecond
	afterTry     = 100 * time.Millisecond // a try has only 200 ms to find a node that serves (SPEC.md 13.7)
)

// lookEvery is how often the limits are checked again for a request that awaits a place.
const lookEvery = 20 * time.Millisecond

// restrict puts a connection without a place into the state Restricted. A connection that is over a limit already
// keeps its state and its deadline, so that repeated hellos can't keep it open.
func (c *Conn) restrict(now locktable.Time, exceeded string) {
	if !c.OverLimit() {
		c.state = Restricted
		c.changedLock = false
		c.stayFor(now, AfterOpening)
	}
	c.exceeded = exceeded
	c.limits.restricted.add(c, now)
}

// stayFor sets the deadline of a restricted connection. Once it has asked for more, nothing defers its refusal.
func (c *Conn) stayFor(now locktable.Time, d time.Duration) {
	if c.state == Restricted {
		c.deadline = now + locktable.Time(d)
	}
}

// Ready tells that the handshakes are over, so that the client can send its first line.
func (c *Conn) Ready(now locktable.Time) { c.stayFor(now, AfterOpening) }

// SaidHello tells of a good hello. Only the first one gives more time.
func (c *Conn) SaidHello(now locktable.Time) {
	if !c.saidHello {
		c.saidHello = true
		c.stayFor(now, afterHello)
	}
}

func (c *Conn) screenRestricted(now locktable.Time, line Line) Verdict {
	op := line.Request.Op
	askedForMore := c.state != Restricted
	switch {
	case line.Malformed:
	case op == protocol.OpHello && !askedForMore, op == protocol.OpPing && c.saidHello:
		return Serve
	case op == protocol.OpCancel && askedForMore: // its answer would say that earlier acquires had their effect (SPEC.md 13.17)
	case line.Authorized && (op == protocol.OpCancel || needsToken(op)):
		c.changedLock = true
		c.stayFor(now, AfterChange)
		return Serve
	}
	if askedForMore {
		// Serving the first request alone would let the client take its answer for that of the second.
		c.state, c.kept = Refused, nil
		return Skip
	}
	c.seekPlace(now)
	if c.state == Placed {
		return Serve
	}
	c.stayFor(now, timeToAwait(line))
	// The next request of an HTTP caller can take over the place of the previous one this way.
	c.state, c.kept = AwaitingPlace, [][]byte{bytes.Clone(line.Text)}
	return Skip
}

// timeToAwait returns how long a line may await a place.
func timeToAwait(line Line) time.Duration {
	wait := line.Request.Wait
	isTry := wait != 0 && wait < 2*afterAcquire
	if line.Malformed || isTry {
		return afterTry
	}
	return afterAcquire
}

// LookForPlace returns the line that awaits a place if there is one now. It reports false if the connection has
// nothing to wait for, and is to be closed.
func (c *Conn) LookForPlace(now locktable.Time) (serve [][]byte, readOn bool) {
	if c.state != AwaitingPlace || now >= c.deadline {
		return nil, false
	}
	c.seekPlace(now)
	if c.state == Placed {
		serve, c.kept = c.kept, nil
	}
	return serve, true
}

// Reject is called before an orderly close. It counts the rejection and returns the limit that the client must be told
// of, or "". A client whose requests were all served is not told: its connection is closed like an idle connection
// (SPEC.md 11.2), so the client just opens another.
func (c *Conn) Reject() (exceeded string) {
	servedAll := c.state == Restricted && c.changedLock
	if !c.OverLimit() || servedAll {
		return ""
	}
	if c.exceeded == TooMany || c.exceeded == TooManyOfAddress {
		c.limits.CountRejection()
	} else {
		c.account.OverQuota.Add(1)
	}
	return c.exceeded
}
