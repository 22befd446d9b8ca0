package admit

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// Config has the settings of a node that decide about requests.
type Config struct {
	MaxHeld                                 int // 0: no limit
	MaxWaiters, MaxWatchers, MaxConnections int
	DefaultLease                            time.Duration

	// MaxBehind is how many acquires of an account beyond its max-waiting may stay behind older ones. 0: 4,096.
	MaxBehind int

	HoldFor  time.Duration // how long a request waits at its connection at most
	Shards   int
	Accounts *accounts.Registry // those of the settings, and those that only other nodes have

	// OnStall hears of each lease that runs out while others wait, and how many requests of its holder were passed over.
	// It is called within a call of the shard, and may be nil.
	OnStall func(stall *locktable.Stall, passedOver int)
}

// Node is what the shards of a node share. It is safe for concurrent use, except as its methods say.
type Node struct {
	Config
	Clients Clients

	// While one of these is true, the node takes no further holder or waiter.
	DiskFull, MemoryFull atomic.Bool
	diskFiller           atomic.Pointer[string]

	grants, waiting, watching atomic.Int64 // in all shards; see Shard.Publish
	grantSlack                int
	exits                     exits
	indirect                  indirect
}

// New returns the admission of a node.
func New(cfg Config) *Node {
	cfg.MaxBehind = cmp.Or(cfg.MaxBehind, 4096)
	return &Node{Config: cfg, grantSlack: cfg.MaxHeld / cfg.Shards / 1024}
}

// SetDiskFull sets DiskFull. Refusals say what fills this node's disk. The filler is empty if only other nodes lack space.
// One goroutine may call it, and as often as it likes: only a change writes what each acquire reads.
func (n *Node) SetDiskFull(full bool, filler string) {
	if filler != n.filler() {
		n.diskFiller.Store(new(filler))
	}
	if full != n.DiskFull.Load() {
		n.DiskFull.Store(full)
	}
}

func (n *Node) filler() string {
	filler := n.diskFiller.Load()
	if filler == nil {
		return ""
	}
	return *filler
}

// AtMaxHeld reports whether MaxHeld locks are held.
func (n *Node) AtMaxHeld() bool { return n.MaxHeld > 0 && n.grants.Load() >= int64(n.MaxHeld) }

// Waiting returns the number of waiters, and whether some connections can't have a further one.
func (n *Node) Waiting() (waiters int, atLimit bool) {
	waiters = int(n.waiting.Load())
	return waiters, waiters > 0 && waiters >= n.MaxWaiters-n.reserve()
}

// Watching returns the number of watchers.
func (n *Node) Watching() int { return int(n.watching.Load()) }

// refusalsOfAcquire returns how an acquire is refused if it would add a holder or a waiter.
func (n *Node) refusalsOfAcquire(r *Request, rules *accounts.Rules) (unless locktable.Refusals, why reason) {
	full := n.MemoryFull.Load() || n.DiskFull.Load()
	if full || n.AtMaxHeld() {
		unless.Grant = protocol.CodeNoRoom
	}
	if full || !n.mayQueue(r.Pending) {
		unless.Wait = protocol.CodeQueueFull
	}
	switch {
	case r.atMaxHeld(rules):
		return locktable.Refusals{Grant: protocol.CodeOverQuota, Wait: protocol.CodeOverQuota}, accountAtMaxHeld
	case r.atMaxWaiting(rules):
		unless.Wait = protocol.CodeOverQuota
	}
	return unless, plain
}

// refusalsOfWatch returns how a watch is refused if it would wait. The last tenth of the places is for
// connections that have nothing else pending, so that no client can take them all.
func (n *Node) refusalsOfWatch(r *Request, rules *accounts.Rules) (unless locktable.Refusals) {
	free := n.MaxWatchers - n.Watching()
	mayUseReserve := free > 0 && r.Pending == 1
	hasPlace := free > n.MaxWatchers/10 || mayUseReserve
	switch {
	case r.atMaxWaiting(rules):
		unless.Wait = protocol.CodeOverQuota
	case n.MemoryFull.Load() || !hasPlace:
		unless.Wait = protocol.CodeQueueFull
	}
	return unless
}

// reserve is the last tenth of the places for waiters. A limit of a few places has none.
func (n *Node) reserve() int {
	if n.MaxWaiters < 100 {
		return 0
	}
	return n.MaxWaiters / 10
}

// mayQueue reports whether a connection may have a further waiter. The reserve is divided among as many
// connections as the node takes, so that no client can leave the others without a place.
func (n *Node) mayQueue(pending int) bool {
	free := n.MaxWaiters - int(n.waiting.Load())
	if free > n.reserve() {
		return true
	}
	return free > 0 && pending <= max(1, n.reserve()/n.MaxConnections)
}

// published is what a shard has added to the counts of its node.
type published struct {
	grants, waiting, watching int
	use                       []use // by the number of the account
}

// Publish adds the changes of the table to the counts that limits and quotas are checked against.
func (s *Shard) Publish() {
	n, was := s.node, &s.published
	// With a high limit the holders are added when their number has changed by some: a counter that all
	// processors write would slow every acquire. The sum is then off by a thousandth of the limit at most.
	publish(&n.grants, &was.grants, s.Table.Grants(), n.grantSlack)
	publish(&n.waiting, &was.waiting, s.Table.Waiting(), 0)
	publish(&n.watching, &was.watching, s.Table.Watching(), 0)
	s.publishUse()
}

// publish brings a shard's part of a sum up to date, if it is off by more than slack.
func publish(sum *atomic.Int64, was *int, is, slack int) {
	more := is - *was
	if more > slack || more < -slack {
		sum.Add(int64(more))
		*was = is
	}
}
