package cluster

import (
	"log/slog"
	"time"

	"github.com/stile-lock/stile/server/locktable"
	"github.com/stile-lock/stile/server/replication"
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

	// StoreEpoch writes an epoch down, even if it is stored already.
	// StoredEpoch follows.
	StoreEpoch(e replication.Epoch)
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

// actions is everything that the rules of a [Member] do to the world. A replica
// does it; the scripts of the tests record it.
type actions interface {
	Environment

	// Position is the log position of the table. Diverged reports that the
	// table has other changes than the position says: this node was active
	// beside another one and stepped down. Syncing reports that a snapshot is
	// being received.
	Position() replication.Position
	Diverged() bool
	Syncing() bool

	// Follow expects the stream from the peer, which is asked for it next.
	Follow(peer uint8, stream uint64)
	// Feed sends the stream to the peer, from the position on, until Unfeed.
	Feed(peer uint8, stream uint64, from replication.Position)
	Unfeed(peer uint8)
	// Acknowledge tells the peer that feeds this node what it has received.
	// What it has applied counts only with applied: see mayAck.
	Acknowledge(applied bool)
	// NoteShared notes what all peers have of the table.
	NoteShared(everywhere func(replication.Position) bool)

	// Promote begins a term at the fork point, with the tokens after start. gap
	// is how long clients could not renew their leases.
	Promote(term replication.Epoch, start uint32, forkPoint replication.Position, gap time.Duration)
	// Demote makes the table a standby's, at the position.
	Demote(at replication.Position)
	// UseEpoch grants with the tokens of a further epoch: from now on, or, with
	// ahead, when those of the present one are used up.
	UseEpoch(e replication.Epoch, start uint32, ahead bool)
	// Committed releases the answers to changes up to the position.
	Committed(pos uint64)
	// SetMode sets how clients are answered. active is the id for Redirect. No
	// client is answered by the old mode after it returns.
	SetMode(mode Mode, active uint8)

	// BeginMerge makes the table stand still, to send or to merge an offer. Called again,
	// it prepares for another offer. EndMerge lets the table serve, and returns how many rows
	// were merged and how many keys both nodes had granted. gap is as for Promote.
	BeginMerge()
	EndMerge(gap time.Duration) (rows, conflicts int)
	// SendOffer sends another active node what has changed here since all nodes
	// had the same table, through the peer via. It replaces an earlier offer.
	SendOffer(via uint8, first Part)
	// MergePart merges a part of an offer, and reports whether it could be read.
	MergePart(*Offer) bool
	// Relay passes a part on to its receiver. It travels as data, and so delays no heartbeat.
	Relay(*Offer)
}
