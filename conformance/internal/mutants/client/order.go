package client

import (
	"slices"
	"strconv"
	"time"
)

// ahead returns the request of the call for the key before a, unless that has reached the
// queue. ok is false while it has none out, or while a waits with it on a silent connection.
func (a *acquire) ahead() (r *request, ok bool) {
	calls := a.c.calls[a.key]
	i := slices.Index(calls, a)
	if i < 1 || a.c.f.NoOrder || a.c.f.YoungestFirst {
		return nil, true
	}
	asked := calls[i-1].asked
	if len(asked) == 0 {
		return nil, a.c.f.OvertakesAPause
	}
	if r = asked[len(asked)-1]; r.reached {
		return nil, true
	}
	waitsThere := r.c.silent && slices.ContainsFunc(a.asked, func(own *request) bool { return own.c == r.c })
	return r, len(r.answer) == 0 && !waitsThere
}

// follows reports whether a call that would use n goes behind the request r instead.
func (a *acquire) follows(r *request, n *conn, redirected bool) bool {
	heldBack := !a.deadline.IsZero() && (r.call.deadline.IsZero() || r.call.deadline.After(a.deadline)) || a.wait < 0
	elsewhere := n.s.addr != r.c.s.addr && (!a.sent || redirected)
	return n == r.c || !r.c.resume || r.barrierFailed || a.c.f.BehindALonger || !heldBack && !elsewhere && len(r.c.order) < crowd
}

// barrier sends a C behind r, and returns a function that waits for its answer.
func (a *acquire) barrier(r *request, done <-chan struct{}) (wait func()) {
	c := a.c
	c.count++
	r.c.send("C", a.key, "C "+a.key+" "+c.prefix+"b"+strconv.Itoa(c.count), nil).late = func(x answer) {
		r.reached, r.barrierFailed = x.field(0) == "C", x.field(0) != "C"
		c.broadcast()
	}
	return func() {
		c.wait(time.Now().Add(time.Second), done, func() bool { return r.reached || r.barrierFailed })
	}
}

// further returns a further connection with room, or opens one to the address of full.
func (a *acquire) further(full *slot) *conn {
	c := a.c
	for _, s := range c.slots {
		if s.further && (s.conn == nil || !s.conn.live) {
			return nil
		}
		if s.further && len(s.conn.order) < crowd {
			return s.conn
		}
	}
	if !c.f.NoFurther {
		c.addSlot(full.addr, true).further = true
	}
	return nil
}
