package client

import (
	"errors"
	"fmt"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// search is a call's search for a server that serves (SPEC.md 13.7). A round asks every
// live connection once.
type search struct {
	tried  idSet     // in this round; an endpoint's own connection stands for its further ones
	target *endpoint // where a redirect leads
	rounds int       // in which no server served it
	dials  uint64    // Client.dials when the round began

	again      time.Time // when all servers are asked again; zero if that is not due
	againTimer *time.Timer

	unserved time.Time // since when no server serves it: the call, or its last place in the queue
	refused  bool      // since then, a server said that it serves nobody
	waited   bool      // a server has kept one of its requests for more than retryMax
	crowded  bool      // it needs a further connection, and none could be opened
	reasons  []AddrError

	// unservedAtEnd: at the end of the limit nothing tells that a server has
	// or had it in line.
	unservedAtEnd bool
}

// route finds the next thing to do for an acquire that is not pending
// anywhere: ask the next connection, wait for one, or end.
func (c *Client) route(a *acquire, now time.Time) {
	isNew := a.state == acquireNew
	a.state = acquireNew
	if a.tries != nil && !a.tries.goesOn(a, now) {
		return
	}
	if a.speaksAgain() {
		c.nudge(a.younger, now)
		return
	}
	ahead, ok := a.ahead()
	if !ok {
		a.state = acquireBehind
		return
	}
	if ahead == nil && c.followRelease(a, now) {
		return
	}
	var n *conn
	var full *endpoint
	if s := a.target; s != nil && s.conn.usable() {
		if !a.canUse(s.conn) && !a.mayUseSoon(s.conn, now) {
			a.finish(nil, a.unsupported(), a.outcome())
			return
		}
		n, _, full = c.pickAt(s, a)
	}
	redirected := n != nil || full != nil
	if !redirected {
		n, full = c.pickAcquire(a)
	}
	switch {
	case ahead != nil && c.keepOrder(a, ahead.conn, n, isNew || redirected, now):
	case n != nil:
		if !redirected && a.question == nil {
			c.passCursor(n.endpoint.home)
		}
		c.sendAcquire(a, n, now)
	case full != nil:
		c.awaitRoom(a)
		c.widen(full)
	default:
		a.target = nil
		c.unserved(a, now)
	}
}

// canUse reports whether the peer has the profiles that the call needs.
func (a *acquire) canUse(n *conn) bool {
	return (a.share == 0 || n.share) && (!a.needsValue() || n.value)
}

func (a *acquire) needsValue() bool { return a.value != "" || a.question != nil }

func (a *acquire) mayUseSoon(n *conn, now time.Time) bool {
	return a.needsValue() && n.mayLearnValue(now, a.unserved)
}

func (a *acquire) unsupported() error {
	if !a.needsValue() {
		return errNoShares
	}
	for _, s := range a.c.endpoints {
		if n := s.conn; n != nil && n.cluster && !n.value {
			return errNoValuesYet
		}
	}
	return errNoValues
}

// unserved is for an acquire that every live connection was asked for in vain.
// While there is one, all are asked again after a pause; else it ends as soon
// as every address was dialled in vain. A connection that comes up meanwhile is
// asked at once. For a call that has waited, a dial that succeeded was not in vain.
func (c *Client) unserved(a *acquire, now time.Time) {
	var connected, dialling, able, reached bool
	for _, s := range c.endpoints {
		switch {
		case s.conn != nil && s.conn.live:
			connected = true
			able = able || a.canUse(s.conn)
		case s.dialled <= a.dials:
			s.demand(now)
			dialling = true
		case s.failures == 0:
			reached = true
		}
	}
	for _, s := range c.endpoints {
		if s.conn.usable() && a.mayUseSoon(s.conn, now) {
			dialling = true
		}
	}
	if connected && !dialling && !able {
		a.finish(nil, a.unsupported(), a.outcome())
		return
	}
	pause := retryPause(a.rounds)
	if connected && dialling {
		pause = retryMax // the connection may be the one that is needed
	}
	if a.again.IsZero() || a.again.Sub(now) > pause {
		redials := c.cfg.retryUnreachable || (a.waited && reached)
		retries := connected || (redials && !dialling && !c.unauthorized())
		switch {
		case retries && now.Add(pause).Sub(a.unserved) <= c.cfg.retryFor:
			a.askAgain(now, pause)
		case dialling:
		case connected && !a.crowded:
			a.finish(nil, ErrNoActive, a.outcome())
			return
		default:
			a.finish(nil, ErrNoConnection, a.outcome())
			return
		}
	}
	a.state = acquireNoConn
	c.noConn.push(a)
}

var errNoShares = fmt.Errorf("%w: the servers know only locks, not shares: upgrade them", errors.ErrUnsupported)

var errNoValues = fmt.Errorf("%w: the servers keep no values, and don't tell who holds a key: upgrade all of them", errors.ErrUnsupported)

// errNoValuesYet is the refusal that may pass (SPEC.md 13.20).
var errNoValuesYet = fmt.Errorf("%w: the cluster does not support values yet: "+
	"a node is down, is starting, runs an older release or has max-cluster-version; see stile status", errors.ErrUnsupported)

// retryPause is the pause after the nth failure in a row, from 0.
func retryPause(n int) time.Duration { return min(retryMin<<min(n, 10), retryMax) }

// askAgain begins the next round after a pause.
func (a *acquire) askAgain(now time.Time, pause time.Duration) {
	if a.againTimer != nil {
		a.againTimer.Stop()
	}
	this := now.Add(pause)
	a.again = this
	a.againTimer = time.AfterFunc(pause, func() {
		c := a.c
		c.mu.Lock()
		defer c.mu.Unlock()
		if a.again != this {
			return
		}
		a.newRound()
		a.rounds++
		if a.state == acquireNoConn {
			c.noConn.remove(a)
			c.route(a, time.Now())
		}
	})
}

func (a *acquire) newRound() {
	a.tried = a.tried[:0]
	a.target = nil
	a.again = time.Time{}
	a.dials = a.c.dials
}

// wake lets every acquire that waits for a connection go on, oldest first,
// after a dial ended, a connection became live, or a silent one spoke again.
func (c *Client) wake(now time.Time) {
	for last := c.noConn.tail; last != nil; {
		a := c.noConn.pop()
		c.route(a, now) // may put it in line again, at the end
		if a == last {
			return
		}
	}
}

// fill lets acquires go on that wait for capacity, while there is any.
func (c *Client) fill(now time.Time) {
	for c.noRoom.head != nil {
		a := c.noRoom.pop()
		if c.route(a, now); a.state == acquireNoRoom {
			c.noRoom.remove(a)
			c.noRoom.pushFront(a) // it keeps its turn
			return
		}
	}
}

// unanswered is called when r ended without being served. Had it been
// unanswered for longer than a node holds a request while it does not know the
// active one, it stood in the queue: the time for going on counts from here.
func (a *search) unanswered(r *request, now time.Time) {
	if now.Sub(r.sent) > retryMax && !r.conn.overLimit {
		a.waited = true
	}
	if now.Sub(r.sent) > heldTop {
		a.unserved = now
		a.refused = false
		a.rounds = 0
	}
}

// unauthorized reports whether every server refuses the client's secret.
// Soon to show it again would change nothing, and servers count wrong ones.
func (c *Client) unauthorized() bool {
	for _, s := range c.endpoints {
		var refused *ServerError
		if !errors.As(s.lastErr, &refused) || refused.Code != protocol.CodeUnauthorized {
			return false
		}
	}
	return true
}

// note keeps, for the error, what became of the acquire at an address.
func (a *search) note(s *endpoint, reason string) {
	for i := range a.reasons {
		if a.reasons[i].Addr == s.addr.text {
			a.reasons[i].Reason, a.reasons[i].Err = reason, nil
			return
		}
	}
	a.reasons = append(a.reasons, AddrError{Addr: s.addr.text, Reason: reason})
}
