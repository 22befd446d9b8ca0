package client

import (
	"context"
	"strconv"
	"time"
)

// check finds out whether a lock is still held, after its connection was lost (SPEC.md 13.18). It runs under the client's mutex.
func (l *lock) check(n *conn) {
	f := l.c.f
	l.origin = n
	if n.value && !f.ChecksByKeep {
		n.send("W", l.key, "W "+l.key, nil).late = l.checked
		return
	}
	left := max(time.Until(l.expires).Truncate(time.Millisecond), time.Millisecond)
	if f.CheckRenews {
		left = l.lease
	}
	go func() { _ = l.keep(context.Background(), left) }()
}

// checked takes the answer to the W, which names the oldest holder.
func (l *lock) checked(x answer) {
	if x.field(3) == "not-held" {
		l.lose()
	}
	if x.field(0) != "W" {
		return
	}
	// The answer has passed the parser.
	own, _ := strconv.ParseUint(l.token, 10, 64)
	oldest, _ := strconv.ParseUint(x.field(2), 10, 64)
	amongOthers := oldest < own && x.field(4) != "1" && !l.c.f.OnlyOldestHolds
	held := oldest == own || amongOthers || l.c.f.AnyHolderWillDo
	if !held {
		l.lose()
	}
	if oldest == own && l.c.f.CheckRaises {
		l.expires = x.from.sent.Add(duration(x.field(3)))
		l.arm()
	}
}
