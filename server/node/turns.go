package node

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/internal/accounts"
	"github.com/stile-lock/stile/server/locktable"
)

// Where answers wait for other nodes, every client waits for all changes before its own. So a node lets only
// so many wait, and busy connections take turns to add theirs. A connection with one request at a time never
// has to: it adds no more than that.
const (
	// maxBacklog is how many changes may be uncommitted before connections take turns.
	maxBacklog = 2048
	// turnLines is how many requests a connection handles in a turn.
	turnLines = 128
	// burstBytes of unhandled requests make a connection take turns with the others of its account.
	burstBytes = 2048
)

// congested reports whether too many changes are uncommitted.
func (n *Node) congested() bool {
	log, committed := n.changes.Load(), n.committed.Load()
	return log != nil && log.Pos()-min(committed, log.Pos()) >= maxBacklog && !n.stopping.Load()
}

// nextTurn is called before each turnLines requests of a read, and before the first one. It returns the time
// that counts for them.
func (c *conn) nextTurn(now locktable.Time, first bool) locktable.Time {
	n := c.n
	c.endTurn()
	a := c.account.Load()
	bursts := c.authorized.Load() && n.company.note(a, now) && a != nil && (!first || len(c.lines.Rest()) >= burstBytes)
	queues := n.sync && (len(n.turn) == 0 || n.congested()) && (!first || c.out.awaitsCommit())
	if !first && !queues && n.cfg.Cluster != nil {
		runtime.Gosched() // heartbeats must not wait for the whole reads of all busy connections
	}
	if !bursts && !queues {
		return now
	}
	// A channel serves its receivers in order.
	if bursts {
		c.wait(locktable.Never, a.Turn)
		c.turnOf = a
	}
	if queues {
		c.wait(locktable.Never, n.turn)
		c.hasTurn = true
		for progressed := n.progressed.next(); n.congested(); progressed = n.progressed.next() {
			c.wait(locktable.Never, progressed)
		}
	}
	now = n.now()
	c.lastRead.Store(int64(now))
	return now
}

func (c *conn) endTurn() {
	if c.hasTurn {
		c.hasTurn = false
		c.n.turn <- struct{}{}
	}
	if c.turnOf != nil {
		c.turnOf.Turn <- struct{}{}
		c.turnOf = nil
	}
}

func (o *outbound) awaitsCommit() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.uncommitted) > 0
}

// company tells whether several accounts use a node. One that is alone may use all processors.
type company struct {
	last  atomic.Pointer[accounts.Account]
	until atomic.Int64
}

// note notes a request of an account, which may be nil, and reports whether another has made one lately.
func (c *company) note(a *accounts.Account, now locktable.Time) bool {
	if c.last.Load() != a {
		c.last.Store(a)
		c.until.Store(int64(now) + int64(time.Second))
	}
	return int64(now) < c.until.Load()
}
