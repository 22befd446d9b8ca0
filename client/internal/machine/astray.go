package machine

import (
	"errors"
	"slices"
	"time"
)

// A new connection to an address may lead to another node than the open one, as behind a load balancer that follows
// the active node, or after a stale lookup. So a client that no connection serves dials again (SPEC.md 13.9).

// astrayFor is how long the evidence of one redirect counts.
const astrayFor = 3 * time.Second

var errAstray = errors.New("reset, because the address has led to another node")

// markAstray marks the indirect connections that a redirect came over or names, unless the client has reached the
// named node already.
func (p *pool) markAstray(sender *Conn, to string) {
	address, err := ParseAddress(to)
	reachesNode := func(e *endpoint) bool { return e.leadsTo(to) && e.conn != sender }
	if err != nil || slices.ContainsFunc(p.endpoints, reachesNode) {
		return
	}
	for _, e := range slices.Concat(p.endpoints, p.further) {
		n := e.conn
		if !n.isLive() || p.m.now < n.openedAt+ReconnectEvery {
			continue
		}
		isSender := n == sender
		isNamed := e.address.IsSame(address)
		isIndirect := n.gaveAnotherNode() || (isSender && isNamed)
		if isIndirect && (isSender || isNamed) {
			n.astrayUntil = p.m.now + astrayFor
		}
	}
}

// leadsTo reports whether the endpoint has a live connection whose hello gave node.
func (e *endpoint) leadsTo(node string) bool { return e.isLive() && e.conn.hello.node == node }

// gaveAnotherNode reports whether the hello gave another address than the one that was dialled.
func (n *Conn) gaveAnotherNode() bool {
	node, err := ParseAddress(n.hello.node)
	return err == nil && !node.IsSame(n.Address())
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
