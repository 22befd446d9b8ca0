package node

import (
	"sync/atomic"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/histogram"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// Counts is what a node has done since its start. Numbers only rise.
type Counts struct {
	locktable.Stats

	Renewals  uint64 // leases renewed
	Cancels   uint64 // cancels answered, with or without a waiting request
	Redirects uint64 // requests redirected to the active node
	Refused   map[protocol.Code]uint64

	// GrantNext is how long it took from the end of a grant until the kernel had the
	// answer to the next waiter.
	GrantNext histogram.Counts

	Accepted uint64 // connections, those of other nodes included
	Rejected uint64 // connections over a limit
	Reset    uint64 // connections whose answers were not read or could not be given
}

// nodeCounts are the counts of events that are not a shard's.
type nodeCounts struct {
	refused   [maxCodes]atomic.Uint64 // by code
	resets    atomic.Uint64
	grantNext [64]histogram.Shared // by session, so that few connections share one
}

// Counts adds up the counts of all shards. It takes the lock of one after the other.
func (n *Node) Counts() *Counts {
	c := &Counts{Refused: make(map[protocol.Code]uint64)}
	for _, sh := range n.shards {
		sh.mu.Lock()
		c.Stats.Add(sh.table.Stats())
		c.Renewals += sh.counts.renewals
		c.Cancels += sh.counts.cancels
		c.Redirects += sh.counts.redirects
		for _, code := range protocol.Codes() {
			c.Refused[code] += sh.counts.refused[code]
		}
		sh.mu.Unlock()
	}
	for _, code := range protocol.Codes() {
		c.Refused[code] += n.counts.refused[code].Load()
	}
	for i := range n.counts.grantNext {
		n.counts.grantNext[i].AddTo(&c.GrantNext)
	}
	c.Accepted = n.slots.opened.Load()
	c.Rejected = n.limits.Rejected()
	c.Reset = n.counts.resets.Load()
	return c
}
