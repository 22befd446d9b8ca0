package contract

import (
	"log/slog"

	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// Environment is the network, the disk and the process around a [Member]. No
// method blocks, and none calls the member back.
type Environment interface {
	// Dial tries once to reach the peer at the address. LinkUp or DialFailed follows.
	Dial(peer uint8, addr string)
	// Cut resets all connections with the peer. No LinkDown follows.
	Cut(peer uint8)
	// Ban rejects a process from now on: an older one with the same id runs.
	Ban(incarnation uint64)
	// Send sends a message, ahead of all data, if the link is up. It may keep
	// the payload.
	Send(peer uint8, payload []byte)
	// Kick reports that Next may have data for the peer.
	Kick(peer uint8)

	// TakeEpoch chooses an epoch above the number and writes it down.
	// TookEpoch follows. With clock, only the clock's present second will do;
	// if that is not above the number, the epoch that TookEpoch gets is zero.
	TakeEpoch(op uint64, above uint32, clock bool)

	Log(level slog.Level, text string, attrs []slog.Attr)
	// Fail ends the process, as going on would do harm.
	Fail(reason string)
	// Done reports that the process may end.
	Done()
}

// Table is the shards of a lock table, with the clients around it. Every method
// has its whole effect when it returns, and none calls the member back.
type Table interface {
	Now() locktable.Time
	Shards() int
	// ShardOf is the shard of the keys with the hash; see [locktable.HashKey].
	ShardOf(keyHash uint64) int
	// With calls f under the shard's lock, delivers the effects, and appends
	// the changes to the log, if there is one, under the same lock. The caller
	// holds no other shard's lock.
	With(shard int, f func(*locktable.Shard))
	// NewShard returns an empty shard with the configuration of the given one.
	NewShard(shard int) *locktable.Shard

	// SetLog sets the log that changes are appended to, nil for none.
	SetLog(*replication.Log)
	// SetMode sets how clients are answered. active is the address for Redirect.
	SetMode(mode Mode, active string)
	// UseTokens grants with the tokens after (epoch, start): from now on, or,
	// with ahead, when those of the present epoch are used up.
	UseTokens(e replication.Epoch, start uint32, ahead bool)
	// Committed releases the answers to changes up to the position.
	Committed(pos uint64)
	// Abandon resets the sessions whose answers were not released.
	Abandon()
}
