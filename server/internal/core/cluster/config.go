package cluster

import (
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// Time is the node's monotonic clock. It also runs while the machine sleeps.
type Time = contract.Time

// Config is what [New] needs to know of the node and its cluster.
type Config struct {
	Self        uint8         // id of this node
	Peers       contract.List // with this node
	Incarnation uint64        // a random number of this process

	Heartbeat, FailureTimeout, StartupTimeout, StopTimeout time.Duration
	// FailbackDelay is how long a node of higher priority must have been ready
	// before it becomes active again. Negative: it never does by itself.
	FailbackDelay time.Duration

	// Durability is any but contract.Quorum. In sync mode, a standby that lags for longer than SyncTimeout is no longer
	// in sync.
	Durability  contract.Durability
	SyncTimeout time.Duration

	// These are only for contract.Disk. Disk stores the table. PeerWait is how long the node waits for a missing peer
	// that may have confirmed changes.
	Disk     Disk
	PeerWait time.Duration

	// Known is the highest epoch in the epoch file, zero if there was none.
	Known replication.Epoch

	// Version is the cluster version in the epoch file, and MaxVersion the highest one that this
	// node allows. 0 is the oldest.
	Version, MaxVersion int

	// Clients returns a digest of each secret that clients may use here, and of
	// whether they need a certificate, as the given incarnation sends them. Two
	// nodes that share a digest accept the same clients. 0 means none. A nil
	// function disables the comparison.
	Clients func(incarnation uint64) [2]uint64

	// Clock returns the epoch that this node's clock stands for, and MetClock
	// receives that of each peer. Nil functions disable the comparison.
	Clock    func() uint64
	MetClock func(epoch uint64)

	// KeepLog is how many bytes of the stream are kept for standbys that
	// reconnect. 0 means replication.DefaultKeep.
	KeepLog int

	// KeepFinished is how many finished requests are kept for a node that is away. 0 means 500,000.
	KeepFinished int
}
