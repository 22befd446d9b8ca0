package client

import "time"

// Two connections have no order between them, so an acquire on another connection could overtake
// the client's own release, and find the key held. It follows the release instead (SPEC.md 13.17).

// releaseSent enters r among the unanswered releases of its key.
func (c *Client) releaseSent(r *request) {
	if r.earlier = c.releases[r.key]; r.earlier != nil {
		r.earlier.later = r
	}
	c.releases[r.key] = r
}

// releaseEnded is called when r was answered, or lost with its connection.
func (c *Client) releaseEnded(r *request, now time.Time) {
	if r.earlier != nil {
		r.earlier.later = r.later
	}
	switch {
	case r.later != nil:
		r.later.earlier = r.earlier
	case r.earlier != nil:
		c.releases[r.key] = r.earlier
	default:
		delete(c.releases, r.key)
	}
	c.nudgeFollower(r, now)
}

// followable returns r, or the youngest release before it whose connection serves.
func followable(r *request) *request {
	for r != nil && (!r.conn.usable() || r.conn.endpoint.home.spare) {
		r = r.earlier
	}
	return r
}

// followRelease sends a behind the youngest release of its key, or lets it wait for the answer if
// that connection is full. It returns false if a has no release to follow.
func (c *Client) followRelease(a *acquire, now time.Time) bool {
	r := followable(c.releases[a.key])
	if r == nil || a.question != nil {
		return false
	}
	switch own := r.conn.endpoint.home.conn; {
	case own == nil || a.tried.has(own.id):
		return false
	case !r.conn.pend.hasRoom():
		a.state, r.followed = acquireBehind, true
	case a.fit(r.conn) == fitWell:
		c.sendAcquire(a, r.conn, now)
	default:
		return false
	}
	return true
}

// nudgeFollower lets the call go on that waits for the answer to r.
func (c *Client) nudgeFollower(r *request, now time.Time) {
	if !r.followed {
		return
	}
	var oldest *acquire
	for a := c.youngest[r.key]; a != nil; a = a.older {
		if a.state == acquireBehind && a.req == nil {
			oldest = a
		}
	}
	c.nudge(oldest, now)
}
