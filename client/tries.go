package client

import (
	"errors"
	"slices"
	"time"
)

// tries are the acquires of a call for several keys that went out in one write, without queueing
// (SPEC.md 13.21). They ascend by key. Guarded by Client.mu.
type tries struct {
	all  []*acquire
	kept int // the first so many have not been given back
}

// errNotTried ends a try that no server has served. Its key is acquired in the usual way.
var errNotTried = errors.New("no server has served the try")

// tryAll sends a try for each key. It returns nil if they can't go out together.
func (c *Client) tryAll(keys []string, p params, now time.Time) *tries {
	if len(keys) < 2 {
		return nil
	}
	c.lockToWrite()
	defer c.unlockAndWrite()
	n := c.pickForAll(keys, &acquire{params: p})
	if n == nil {
		return nil
	}
	t := &tries{all: make([]*acquire, len(keys)), kept: len(keys)}
	for i, key := range keys {
		a := c.newAcquire(key, p)
		t.all[i], a.tries = a, t
		c.begin(a, now)
		c.sendAcquire(a, n, now)
	}
	return t
}

// pickForAll chooses the connection for the tries of calls like a: that of the keys' unanswered
// releases, or else the next in the rotation.
func (c *Client) pickForAll(keys []string, a *acquire) *conn {
	if c.closed || c.active.len+len(keys) > callsTop {
		return nil
	}
	suits := func(n *conn) bool {
		return n.usable() && n.resume && a.canUse(n) && n.pend.count+len(keys) <= acquiresTop &&
			!slices.ContainsFunc(keys, func(key string) bool { return n.pend.acquires[key] != nil })
	}
	var released *conn
	for _, key := range keys {
		if c.youngest[key] != nil {
			return nil
		}
		for r := followable(c.releases[key]); r != nil; r = followable(r.earlier) {
			if r.conn != released && (released != nil || !suits(r.conn)) {
				return nil
			}
			released = r.conn
		}
	}
	if released != nil {
		return released
	}
	for i := range c.endpoints {
		if s := c.endpoints[(c.cursor+i)%len(c.endpoints)]; !s.spare && suits(s.conn) {
			c.passCursor(s)
			return s.conn
		}
	}
	return nil
}

// goesOn is called for a try that has to be sent again. If all keys before it are granted, it goes
// on as an ordinary acquire, with the nonce of a lost request, which may have been granted. Else it ends.
func (t *tries) goesOn(a *acquire, now time.Time) bool {
	i := slices.Index(t.all, a)
	if slices.ContainsFunc(t.all[:i], func(b *acquire) bool { return b.state != acquireFinished || b.lock == nil }) {
		a.finish(nil, errNotTried, a.outcome())
		return false
	}
	t.keepOnly(i+1, now)
	a.tries = nil
	return true
}

// keepOnly releases or cancels all but the first n tries.
func (t *tries) keepOnly(n int, now time.Time) {
	for _, a := range t.all[min(n, t.kept):t.kept] {
		if a.giveUp(errNotTried); a.lock != nil && !a.c.disconnected {
			a.lock.giveBack(now)
		}
	}
	t.kept = min(n, t.kept)
}

// mayGetLater reports whether a try that has ended with err leaves its key to an ordinary acquire.
func (a *acquire) mayGetLater(err error) bool {
	_, refused := errors.AsType[*ServerError](err)
	return a.tries != nil && (refused || errors.Is(err, errNotTried))
}
