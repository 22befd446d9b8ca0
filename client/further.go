package client

import (
	"errors"
	"slices"
	"time"
)

// A call that finds its connection full gets a further one to the same address (SPEC.md 13.16).
// That has an endpoint of its own in Client.further, which ends with it.

// awaitRoom makes a call wait until fill finds a place for it.
func (c *Client) awaitRoom(a *acquire) {
	a.state = acquireNoRoom
	c.noRoom.push(a)
}

// opening counts the further connections that are being opened.
func (c *Client) opening() (n int) {
	for _, s := range c.further {
		if s.trying {
			n++
		}
	}
	return n
}

// widen opens as many further connections to home's address as the waiting calls need.
func (c *Client) widen(home *endpoint) {
	for n := c.opening(); n*acquiresTop < c.noRoom.len; n++ {
		s := &endpoint{
			c: c, addr: home.addr, listed: home.listed, home: home, wake: make(chan struct{}, 1),
			firstTried: true, trying: true, demanded: true, urgent: true, restUntil: home.widenAt,
		}
		c.further = append(c.further, s)
		c.wg.Add(1)
		go s.run()
	}
}

func (s *endpoint) isFurther() bool { return s.home != s }

// endFurther ends the endpoint of a further connection.
func (s *endpoint) endFurther() {
	s.removed = true
	if s.retire != nil {
		s.retire.Stop()
	}
	s.c.further = slices.DeleteFunc(s.c.further, func(t *endpoint) bool { return t == s })
}

// furtherFailed lets the calls that wait for a place go on as if the address had refused them.
func (s *endpoint) furtherFailed(err error, now time.Time) {
	c := s.c
	s.endFurther()
	s.home.widenAt = now.Add(retryMax)
	if c.opening() > 0 {
		return
	}
	reason := "full, and no further connection: " + err.Error()
	for range c.noRoom.len {
		a := c.noRoom.pop()
		a.crowded = true
		a.note(s, reason)
		for _, t := range c.endpoints {
			if t.conn != nil && t.addr.same(s.addr) {
				a.tried.add(t.conn.id)
			}
		}
		c.route(a, now)
	}
}

// closeWhenIdle starts the timer that closes a further connection.
func (s *endpoint) closeWhenIdle() {
	s.retire = time.AfterFunc(furtherKeep, func() {
		s.c.mu.Lock()
		defer s.c.mu.Unlock()
		if s.removed {
			return
		}
		if left := furtherKeep - time.Since(s.conn.silence.read); left > 0 || s.conn.pend.count > 0 {
			s.retire.Reset(max(left, time.Second))
			return
		}
		s.removed = true
		s.conn.fail(errors.New("not needed any more"))
	})
}
