package connlimit

import (
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// Busy connections take turns for two reasons. Where answers wait for other nodes, every client waits for all changes
// before its own, so a node lets only so many changes wait. And where several accounts use a node, each gets only
// half of the processors. A connection with one request at a time never has to wait for a turn: it adds no more than that.
const (
	// MaxBacklog is how many changes may be uncommitted before connections take turns.
	MaxBacklog = 2048
	// TurnLines is how many requests a connection handles in a turn.
	TurnLines = 128
	// burstBytes of unhandled requests make a connection take turns with the others of its account.
	burstBytes = 2048
	// tenantsFor is how long a node counts as shared after a request of another account.
	tenantsFor = time.Second
)

// Batch describes the next TurnLines requests of a connection.
type Batch struct {
	First      bool // they are the first of a read
	Unhandled  int  // how many bytes follow the first request
	Authorized bool

	Contended    bool // MaxBacklog is reached, or another connection has the node's turn
	AwaitsCommit bool // earlier answers to this connection wait for other nodes
}

// Turns says for which turns a connection has to wait.
type Turns struct{ OfAccount, OfNode bool }

// TurnsFor is called before each batch.
func (c *Conn) TurnsFor(now locktable.Time, b Batch) Turns {
	shared := b.Authorized && c.limits.tenants.severalAfter(c.account, now)
	bursts := !b.First || b.Unhandled >= burstBytes
	pipelines := !b.First || b.AwaitsCommit
	return Turns{OfAccount: shared && bursts && c.account != nil, OfNode: b.Contended && pipelines}
}

// tenantWatch tells whether several accounts use a node. One that is alone may use all processors.
type tenantWatch struct {
	last         atomic.Pointer[accounts.Account]
	severalUntil atomic.Int64
}

// severalAfter notes a request of an account, which may be nil, and reports whether another has made one lately.
func (w *tenantWatch) severalAfter(a *accounts.Account, now locktable.Time) bool {
	if w.last.Load() != a {
		w.last.Store(a)
		w.severalUntil.Store(int64(now) + int64(tenantsFor))
	}
	return int64(now) < w.severalUntil.Load()
}
