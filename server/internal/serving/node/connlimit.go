package node

import (
	"runtime"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/connlimit"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// Package connlimit decides what a connection may do. This file does the waiting that it asks for.

// handleLimited is handle for a connection that is paused or over a limit. It also returns the time that counts for
// the next lines.
func (c *conn) handleLimited(now locktable.Time, text []byte) (next locktable.Time, goOn bool) {
	r := &c.req.Request
	line := connlimit.Line{Text: text, Request: r, Authorized: c.authorized.Load()}
	line.Malformed = protocol.ParseRequest(text, r) != 0
	line.SameAccount = !line.Malformed && r.Op == protocol.OpHello && c.hasAccountOf(r.Secret)
	switch c.limits.Screen(c.n.now(), line) {
	case connlimit.Skip:
		return now, true
	case connlimit.ServeAfterPause:
		if !c.endPause() {
			return now, false
		}
		now = c.n.now()
	}
	return now, c.handle(now, text)
}

// setWakeUp makes the next read end when the limits need the reader.
func (c *conn) setWakeUp() {
	var at locktable.Time
	if c.limits.State() != connlimit.Placed {
		at = c.limits.WakeUpAt(c.n.now())
	}
	if at == c.in.deadline {
		return
	}
	c.in.deadline = at
	var deadline time.Time
	if at != 0 {
		deadline = c.n.origin.Add(time.Duration(at))
	}
	_ = c.nc.SetReadDeadline(deadline) // it fails only if the read will too
	c.shutAgain()
}

// wakeUp is called when a read has ended at that time.
func (c *conn) wakeUp() reading {
	if c.limits.State() == connlimit.Paused {
		return readOnIf(c.endPause())
	}
	lines, readOn := c.limits.LookForPlace(c.n.now())
	if !readOn {
		return inputOver
	}
	return readOnIf(c.handleKept(lines))
}

// endPause waits for the end of the pause, and handles the postponed requests. It reports false if the connection
// must be closed.
func (c *conn) endPause() bool {
	until, postponed := c.limits.EndPause()
	c.turn.end()
	c.wait(until, c.n.stopped)
	c.delayed = true
	return c.handleKept(postponed)
}

// handleKept handles lines that the limits have kept back. It reports false if the connection must be closed.
func (c *conn) handleKept(lines [][]byte) bool {
	defer c.turn.end()
	now := c.n.now()
	for i, line := range lines {
		if i%connlimit.TurnLines == 0 {
			now = c.nextTurn(now, i == 0)
		}
		if !c.handle(now, line) {
			return false
		}
	}
	return true
}

// turn has the turns that a connection has taken. Each is a value of a channel, which serves its receivers in order.
type turn struct {
	ofNode    chan struct{}
	ofAccount *accounts.Account
}

func (t *turn) end() {
	if t.ofNode != nil {
		t.ofNode <- struct{}{}
		t.ofNode = nil
	}
	if t.ofAccount != nil {
		t.ofAccount.Turn <- struct{}{}
		t.ofAccount = nil
	}
}

// nextTurn is called before each batch of requests. It returns the time that counts for them.
func (c *conn) nextTurn(now locktable.Time, first bool) locktable.Time {
	n := c.n
	c.turn.end()
	batch := connlimit.Batch{First: first, Unhandled: len(c.in.lines.Rest()), Authorized: c.authorized.Load()}
	batch.Contended = n.durability.AnswersWait() && (len(n.turn) == 0 || n.congested())
	batch.AwaitsCommit = batch.Contended && c.out.awaitsCommit()
	turns := c.limits.TurnsFor(now, batch)
	if !first && !turns.OfNode && n.cfg.Cluster != nil {
		runtime.Gosched() // heartbeats must not wait for the whole reads of all busy connections
	}
	if !turns.OfAccount && !turns.OfNode {
		return now
	}
	if turns.OfAccount {
		a := c.account.Load()
		c.wait(locktable.Never, a.Turn)
		c.turn.ofAccount = a
	}
	if turns.OfNode {
		c.wait(locktable.Never, n.turn)
		c.turn.ofNode = n.turn
		for progressed := n.commits.progressed.next(); n.congested(); progressed = n.commits.progressed.next() {
			n.hurry()
			c.wait(locktable.Never, progressed)
		}
	}
	now = n.now()
	c.lastRead.Store(int64(now))
	return now
}

// congested reports whether too many changes are uncommitted.
func (n *Node) congested() bool {
	return n.commits.backlog() >= connlimit.MaxBacklog && !n.stopping.Load()
}
