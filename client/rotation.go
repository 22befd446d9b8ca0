package client

import "time"

// fit says how well a connection suits an acquire; the greatest wins, the
// earliest in rotation order among equals.
type fit int8

const (
	fitNot    fit = iota // not live, full, or without a profile that the call needs
	fitClash             // its nonce has to be given up here (see clashes)
	fitBehind            // an older acquire of the key may hold its answer back
	fitWell              // nothing in the way
)

func (a *acquire) fit(n *conn) fit {
	if !n.usable() || !n.pend.hasRoom() || !a.canUse(n) || a.mustNotAsk(n) {
		return fitNot
	}
	switch q := n.pend.acquires[a.key]; {
	case a.question != nil:
	case q != nil && a.clashes(q):
		return fitClash
	case q != nil && a.endsBefore(q):
		return fitBehind
	}
	return fitWell
}

// pickAt chooses among the own and the further connections of an endpoint. full is s if
// one more is needed.
func (c *Client) pickAt(s *endpoint, a *acquire) (best *conn, bestFit fit, full *endpoint) {
	own := s.conn
	if !own.usable() || a.tried.has(own.id) || !a.canUse(own) {
		return nil, fitNot, nil
	}
	best, bestFit = own, a.fit(own)
	for _, t := range c.further {
		if bestFit == fitWell {
			break
		}
		if f := a.fit(t.conn); f > bestFit && t.home == s {
			best, bestFit = t.conn, f
		}
	}
	switch {
	case bestFit != fitNot:
		return best, bestFit, nil
	case own.pend.hasRoom():
		return nil, fitNot, nil
	}
	return nil, fitNot, s
}

// pickAcquire chooses the connection for an acquire: the next in the rotation
// that is usable, not yet tried by this acquire, and no spare. Spares serve
// when nothing else is left. full is an endpoint that needs a further connection
// for it.
//
// An acquire whose limit ends before that of an older one of its key would
// get its answer late behind it, and so prefers a connection without any. A
// moved one prefers a connection where its nonce can stay.
func (c *Client) pickAcquire(a *acquire) (best *conn, full *endpoint) {
	for _, spares := range [2]bool{false, true} {
		var bestFit fit
		for i := 0; i < len(c.endpoints) && bestFit != fitWell; i++ {
			s := c.endpoints[(c.cursor+i)%len(c.endpoints)]
			if s.spare != spares {
				continue
			}
			n, f, crowded := c.pickAt(s, a)
			if f > bestFit {
				best, bestFit = n, f
			}
			if full == nil {
				full = crowded
			}
		}
		if best != nil || full != nil {
			break
		}
	}
	return best, full
}

// passCursor moves the cursor behind the endpoint that an acquire was sent to.
func (c *Client) passCursor(s *endpoint) {
	for i, t := range c.endpoints {
		if t == s {
			c.cursor = (i + 1) % len(c.endpoints)
			return
		}
	}
}

// pickInTurn chooses the connection for a release, keep or cancel. failed are the connections
// that have not served it: when all have had their turn, the addresses that are down are
// dialled, and the next round begins (SPEC.md 13.4).
func (c *Client) pickInTurn(origin *conn, failed *idSet, can func(n *conn) bool, now time.Time) *conn {
	if n := c.pickOther(origin, *failed, can); n != nil || len(*failed) == 0 {
		return n
	}
	*failed = (*failed)[:0]
	n := c.pickOther(origin, nil, can)
	for _, s := range c.endpoints {
		if n != nil && s.conn == nil {
			s.demand(now)
		}
	}
	return n
}

// pickOther chooses the connection for a request that is no acquire: the one
// its grant came from while that is live, else the next along the rotation,
// without moving the cursor. can says what the peer must speak.
func (c *Client) pickOther(origin *conn, avoid idSet, can func(n *conn) bool) *conn {
	suits := func(n *conn) bool {
		return n.usable() && n.pend.count < unansweredTop && can(n) && !avoid.has(n.id)
	}
	if suits(origin) {
		return origin
	}
	var spare *conn
	for i := range c.endpoints {
		s := c.endpoints[(c.cursor+i)%len(c.endpoints)]
		switch n := s.conn; {
		case !suits(n):
		case !s.spare:
			return n
		case spare == nil:
			spare = n
		}
	}
	return spare
}

func anyPeer(*conn) bool      { return true }
func keepPeer(n *conn) bool   { return n.keep }
func valuePeer(n *conn) bool  { return n.value }
func resumePeer(n *conn) bool { return n.resume }
