package overlap

import (
	"slices"
	"strconv"
	"time"

	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/conformance/testee"
	"github.com/stile-lock/stile/protocol"
)

// holder is a user to whom the client has handed a lock.
type holder struct {
	acquire *command
	lease   *lease
	// The user has certainly had the lock between these times, if the second is the later one.
	from, until time.Duration
	isDetached  bool
	// untoldAt is when the client has first answered a question after the lease, without having told the user.
	untoldAt time.Duration
}

func (u *users) leaseOf(c *command, r testee.Reply) *lease {
	token, _ := strconv.ParseUint(r.Token, 10, 64)
	return u.lease(*c.Key, withToken(token))
}

func (u *users) hold(id commandID, c *command, l *lease) *holder {
	h := &holder{acquire: c, lease: l, from: u.now}
	u.holders[id] = h
	l.holders = append(l.holders, h)
	return h
}

func (u *users) handedOut(id commandID, c *command, r testee.Reply) {
	l := u.leaseOf(c, r)
	if l == nil {
		u.prove(c, "only locks that a server has granted", "lock %d has the token %s, which no server has sent for its key", c.ID, r.Token)
		return
	}
	switch {
	case l.isAmbiguous:
	case len(l.holders) > 0:
		u.twoUsers(l.holders[0].acquire, c)
	case l.release != nil && !c.isGivenUp:
		u.prove(c, "the client to hand out no grant that it has released (SPEC.md 13.10)", "lock %d is such a grant", c.ID)
	case int(l.grant().to.Share) > allowedHolders(c):
		u.prove(c, "a grant that admits no more holders than its user asked for (SPEC.md 6.7)", "lock %d admits more", c.ID)
	}
	if r.ExpiresInMS != nil && *r.ExpiresInMS <= 0 {
		c.hasStopped = true // a stalled testee may have missed the report of this loss
	}
	u.counted(u.hold(id, c, l), r, l.grant().sent)
}

func allowedHolders(c *command) int {
	switch {
	case c.Share == nil:
		return 1
	case *c.Share == 0:
		return protocol.AnyShare
	}
	return *c.Share
}

// resumed passes over a lock that was granted before the transcript began.
func (u *users) resumed(id commandID, c *command, r testee.Reply) {
	l := u.leaseOf(c, r)
	if l != nil {
		u.counted(u.hold(id, c, l), r, c.at)
	}
}

func (u *users) twoUsers(first, second *command) {
	u.prove(first, "each grant to have one user at a time", "the locks %d and %d are the same grant", first.ID, second.ID)
}

// counted checks the count of a reply, which the client has read at since or later. A stall can delay the timer that ends a
// lock, but it leaves no time on a count.
func (u *users) counted(h *holder, r testee.Reply, since time.Duration) {
	if r.ExpiresInMS == nil || *r.ExpiresInMS <= 0 {
		return
	}
	count := since + time.Duration(*r.ExpiresInMS*float64(time.Millisecond))
	mayCount := h.lease.mayCount(since)
	if count > mayCount+suite.Way {
		u.prove(h.acquire, "the client to count on no more than a server may have (SPEC.md 13.11)",
			"it counts on lock %d until %.3f s, and may only until %.3f s", h.acquire.ID, count.Seconds(), mayCount.Seconds())
	}
	h.until = max(h.until, since)
	for _, other := range h.lease.holders {
		isSimultaneous := max(h.from, other.from) < min(h.until, other.until)
		if other != h && isSimultaneous && !h.lease.isAmbiguous {
			u.twoUsers(other.acquire, h.acquire)
		}
	}
}

// released notes that a server has read the release of a lease, if that is not nil.
func (u *users) released(l *lease) {
	if l == nil || l.isAmbiguous || len(l.holders) == 0 {
		return
	}
	if !slices.ContainsFunc(l.holders, func(h *holder) bool { return h.acquire.isGivenUp }) {
		acquire := l.holders[0].acquire
		u.prove(acquire, "only its user to release a lock (SPEC.md 13.11, 13.22)", "the client has released lock %d", acquire.ID)
	}
}

// stillUntold checks a question whose user has not been told of a loss. Only a client that answers is blamed, because another
// may be stalled. A resumed lock may end without a report, when the same client resumes it again (SPEC.md 13.15).
func (u *users) stillUntold(h *holder, question *command) {
	end := h.lease.mayCount(question.at)
	switch {
	case h.acquire.Do == "resume" || question.at <= end:
	case h.untoldAt == 0:
		h.untoldAt = u.now
	case question.at > h.untoldAt+suite.Slack:
		u.suspect(h.acquire, *h.acquire.Key, "the user to be told when the count of a lock ends (SPEC.md 13.11)",
			"lock %d has ended by %.3f s, and its user was not told until %.3f s", h.acquire.ID, end.Seconds(), u.now.Seconds())
	}
}

// handedOutAll checks that the client had all keys when the last one was granted (SPEC.md 13.21). The reply names no
// tokens, so any grant will do that no other user is known to have.
func (u *users) handedOutAll(c *command) {
	grants := map[string][]*lease{}
	complete := c.at
	for _, key := range c.Keys {
		grants[key] = slices.DeleteFunc(slices.Clone(u.leases[key]), func(l *lease) bool {
			isTaken := l.release != nil || len(l.holders) > 0
			return !l.isAmbiguous && (isTaken || l.grant().sent < c.at)
		})
		if len(grants[key]) > 0 {
			complete = max(complete, grants[key][0].grant().sent)
		}
	}
	for _, key := range c.Keys {
		isHeld := slices.ContainsFunc(grants[key], func(l *lease) bool { return l.mayCount(complete)+suite.Way >= complete })
		if !isHeld && !c.isGivenUp {
			u.suspect(c, key, "a call for several keys to succeed only while it has them all (SPEC.md 13.21)",
				"call %d has succeeded without a lease on %s", c.ID, key)
		}
	}
}
