package client

// fit says how well a connection suits an acquire; the greatest wins, the
// earliest in rotation order among equals.
type fit int8

const (
	fitNot    fit = iota // tried already, not live, or full
	fitClash             // its nonce has to be given up here (see clashes)
	fitBehind            // an older acquire of the key may hold its answer back
	fitWell              // nothing in the way
)

// pickAcquire chooses the connection for an acquire: the next in the rotation
// that is usable, not yet tried by this acquire, and no spare. Spares serve
// when nothing else is left. full tells that only a full connection stands in
// the way.
//
// An acquire whose limit ends before that of an older one of its key would
// get its answer late behind it, and so prefers a connection without any. A
// moved one prefers a connection where its nonce can stay.
func (c *Client) pickAcquire(a *acquire) (best *conn, full bool) {
	for _, spares := range [2]bool{false, true} {
		var bestFit fit
		for i := range c.endpoints {
			s := c.endpoints[(c.cursor+i)%len(c.endpoints)]
			n := s.conn
			if !n.usable() || s.spare != spares || a.tried.has(n.id) || a.mustNotAsk(n) || a.share != 0 && !n.share {
				continue
			}
			if !n.pend.hasRoomFor(a.key) {
				full = true
				continue
			}
			f := fitWell
			if q := n.pend.acquires[a.key]; q != nil {
				switch {
				case a.clashes(q):
					f = fitClash
				case a.endsBefore(q):
					f = fitBehind
				}
			}
			if f > bestFit {
				best, bestFit = n, f
			}
			if f == fitWell {
				break
			}
		}
		if best != nil {
			return best, false
		}
	}
	return nil, full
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

// pickOther chooses the connection for a request that is no acquire: the one
// its grant came from while that is live, else the next along the rotation,
// without moving the cursor. can says what the peer must speak. avoid is a
// connection that just declined and is taken only if there is no other.
func (c *Client) pickOther(origin *conn, avoid uint64, can func(n *conn) bool) *conn {
	suits := func(n *conn) bool {
		return n.usable() && n.pend.count < unansweredTop && can(n)
	}
	if suits(origin) && origin.id != avoid {
		return origin
	}
	var spare, declined *conn
	for i := range c.endpoints {
		s := c.endpoints[(c.cursor+i)%len(c.endpoints)]
		n := s.conn
		switch {
		case !suits(n):
		case n.id == avoid:
			declined = n
		case !s.spare:
			return n
		case spare == nil:
			spare = n
		}
	}
	if spare != nil {
		return spare
	}
	return declined
}

func anyPeer(*conn) bool      { return true }
func keepPeer(n *conn) bool   { return n.keep }
func resumePeer(n *conn) bool { return n.resume }
