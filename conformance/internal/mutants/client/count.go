package client

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// counted is the part of a lease that the client counts on (SPEC.md 13.11).
func counted(lease time.Duration, whole bool) time.Duration {
	if whole {
		return lease
	}
	return lease - lease/100
}

// lower ends the count no later than a lease from now, for a keep that is about to be sent.
func (l *lock) lower(lease time.Duration) {
	end := time.Now().Add(counted(lease, false))
	if end.Before(l.expires) && !l.c.f.NotLowered || l.c.f.RaisedBySending {
		l.expires = end
		l.arm()
	}
}

// leftUnanswered notes a keep that a server may still read, at any time.
func (l *lock) leftUnanswered(lease time.Duration) {
	if l.ceiling == 0 || lease < l.ceiling && !l.c.f.FirstLostKeepCaps || l.c.f.LastLostKeepCaps {
		l.ceiling = lease
	}
}

// capped is as much of a lease as no unanswered keep can take away.
func (l *lock) capped(lease time.Duration) time.Duration {
	if l.ceiling == 0 || l.c.f.NotCapped {
		return lease
	}
	return min(lease, l.ceiling)
}

// abandon leaves a keep unanswered. A right client ignores the late answer.
func (l *lock) abandon(r *request, lease time.Duration) {
	c := l.c
	if !c.f.SilenceSetsNoCap || !r.c.silent {
		l.leftUnanswered(lease)
	}
	r.late = func(x answer) {
		switch {
		case x.field(0) != "K":
		case l.lost && c.f.LateKeepRevives:
			l.lost = false
			l.expires = x.at.Add(lease)
		case l.lost && c.f.LateKeepReleases:
			c.giveBack(l.key, l.token, r.c)
		case !l.lost && c.f.EarlierKeepCounts:
			l.expires = r.sent.Add(counted(duration(x.field(3)), false))
			l.arm()
		}
	}
}

// releaseIfUnanswered releases the lock if its keep is still pending, although its work may be running.
func (l *lock) releaseIfUnanswered(keep *request) {
	c := l.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.Contains(keep.c.order, keep) {
		c.giveBack(l.key, l.token, keep.c)
	}
}

// giveBack releases a grant in the background.
func (c *Client) giveBack(key, token string, origin *conn) {
	go func() { _ = c.deliver(context.Background(), &delivery{op: "R", key: key, arg: token, origin: origin}) }()
}

// confirm renews a slow grant before it is handed out. The answer has no fields if the keep was lost, or the call has ended.
func (a *acquire) confirm(ctx context.Context, l *lock) answer {
	c := a.c
	lease := max(a.lease, time.Millisecond)
	c.mu.Lock()
	if l.origin.dead {
		c.mu.Unlock()
		return answer{}
	}
	a.unsure = a.unsure || len(a.asked) > 0
	a.releaseLateGrants()
	a.asked = nil
	k := l.origin.send("K", a.key, fmt.Sprintf("K %s %s %s", a.key, l.token, text(lease)), make(chan answer, 1))
	k.token = l.token
	c.mu.Unlock()
	var x answer
	select {
	case x = <-k.answer:
	case <-ctx.Done():
	}
	if x.fields == nil && !c.f.FirstKeepForgotten {
		a.unconfirmed = l.token
	}
	return x
}

// releaseLateGrants releases what the call's unanswered requests are still granted.
func (a *acquire) releaseLateGrants() {
	c := a.c
	for _, r := range a.asked {
		release := func(x answer) {
			isAnother := x.field(0) == "A" && (!x.known || c.f.SameTokenReleased)
			if isAnother && !c.f.LateGrantDropped {
				a.released = append(a.released, x.field(2))
				c.giveBack(a.key, x.field(2), r.c)
			}
		}
		select {
		case x := <-r.answer:
			release(x)
		default:
			r.late = release
		}
	}
}

// asksAgain lets the call be told once more of the grants that it has read (SPEC.md 9.5).
func (a *acquire) asksAgain(token string) {
	c := a.c
	c.mu.Lock()
	defer c.mu.Unlock()
	a.unsure = true
	delete(c.held, a.key+" "+token)
	for _, released := range a.released {
		delete(c.held, a.key+" "+released)
	}
}
