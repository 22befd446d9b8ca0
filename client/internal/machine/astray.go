package machine

import (
	"errors"
	"slices"
	"time"
)

// A connection can outlast the meaning of its address, as after a stale lookup. Redirects to that address then lead
// to the wrong node until the client dials again (SPEC.md 13.9).

// astrayFor is how long the evidence of one redirect counts.
const astrayFor = 3 * time.Second

var errAstray = errors.New("reset, because the address has led to another node")

// markAstray marks the connections to a redirect's address that don't lead to the node which it names, unless
// the client has reached that node already.
func (p *pool) markAstray(sender *Conn, to string) {
	address, err := ParseAddress(to)
	reachesNode := func(e *endpoint) bool { return e.isLive() && e.conn != sender && e.conn.hello.node == to }
	if err != nil || slices.ContainsFunc(p.endpoints, reachesNode) {
		return
	}
	for _, e := range slices.Concat(p.endpoints, p.further) {
		n := e.conn
		if !n.isLive() || !e.address.IsSame(address) || p.m.now < n.openedAt+ReconnectEvery {
			continue
		}
		isAnotherNode := n.hello.node != "" && n.hello.node != to
		if n == sender || isAnotherNode {
			n.astrayUntil = p.m.now + astrayFor
		}
	}
}

func (e *endpoint) isAstray() bool { return e.isLive() && e.m.now < e.conn.astrayUntil }

// askedInVain takes note that no live connection has served a call. The redial has a timer, because a reset moves
// other calls on, and these must come after this one.
func (p *pool) askedInVain() {
	if slices.ContainsFunc(p.endpoints, (*endpoint).isAstray) || slices.ContainsFunc(p.further, (*endpoint).isAstray) {
		p.m.timers.set(&p.redialTimer, onTimer(p.redialAstray), p.m.now)
	}
}

func (p *pool) redialAstray() {
	for _, e := range slices.Concat(p.endpoints, p.further) {
		if !e.isAstray() {
			continue
		}
		if !e.isFurther() {
			e.goodTarget = ""
			e.demand()
		}
		e.conn.Closed(errAstray)
	}
}
