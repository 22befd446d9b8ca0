package node

import (
	"fmt"
	"time"

	"github.com/stile-lock/stile/server/internal/accounts"
)

// Every connection has a slot in Node.sessions. One that is within all limits also has a place: it counts for
// the node, for its address and for its account. Any other counts for none of them; see restricted.go.

const (
	// extraSlots is how many more slots than places a node has.
	extraSlots = 64
	// evictEvery is how often a new connection without a slot looks for a restricted one to replace.
	evictEvery = 10 * time.Millisecond

	tooMany          = "too many connections"
	tooManyOfAddress = "too many connections from this address"
)

// takeSlot returns a free slot, and closes a restricted connection if there is none. It fails when the node
// stops, or when giveUp fires, which may be nil.
func (n *Node) takeSlot(giveUp <-chan time.Time) (slot uint32, ok bool) {
	select {
	case slot = <-n.freeSlots:
		return slot, true
	default:
	}
	for {
		n.restricted.evictOne(n.now())
		select {
		case slot = <-n.freeSlots:
			return slot, true
		case <-time.After(evictEvery):
		case <-giveUp:
			return 0, false
		case <-n.stopped:
			return 0, false
		}
	}
}

// takePlace counts the connection for the node and its address. It returns the limit that forbids this, or "".
func (c *conn) takePlace() (limit string) {
	n := c.n
	if c.hasPlace {
		return ""
	}
	if !n.addrs.enter(c.addr) {
		return tooManyOfAddress
	}
	for !c.hasPlace {
		open := n.connections.Load()
		if open >= int64(n.cfg.MaxConnections) {
			n.addrs.leave(c.addr)
			return tooMany
		}
		c.hasPlace = n.connections.CompareAndSwap(open, open+1)
	}
	return ""
}

// countFor counts the connection for an account, which may be nil, instead of the one before. It returns the
// limit that forbids this, or "".
func (c *conn) countFor(a *accounts.Account) (limit string) {
	if a == c.countsFor {
		return ""
	}
	if c.countsFor != nil {
		c.countsFor.Connections.Add(-1)
		c.countsFor = nil
	}
	for a != nil && c.countsFor == nil {
		open, rules := a.Connections.Load(), a.Rules()
		if rules != nil && rules.MaxConnections > 0 && open >= rules.MaxConnections {
			return fmt.Sprintf("account %s has max-connections (%d) open: close some, or ask for more", a.Name, rules.MaxConnections)
		}
		if a.Connections.CompareAndSwap(open, open+1) {
			c.countsFor = a
		}
	}
	return ""
}

// leavePlace undoes takePlace and countFor.
func (c *conn) leavePlace() {
	c.countFor(nil)
	if c.hasPlace {
		c.hasPlace = false
		c.n.connections.Add(-1)
		c.n.addrs.leave(c.addr)
	}
}

// checkLimits gives the connection a place if all limits allow that now, and restricts it otherwise.
func (c *conn) checkLimits() {
	limit := c.takePlace()
	if limit == "" {
		limit = c.countFor(c.account.Load())
	}
	c.restrict(limit)
}

// countRejection counts a connection that is closed because of its limit.
func (c *conn) countRejection() {
	if c.over == tooMany || c.over == tooManyOfAddress {
		c.n.rejected.Add(1)
	} else {
		c.account.Load().OverQuota.Add(1)
	}
}
