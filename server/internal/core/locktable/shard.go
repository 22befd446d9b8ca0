package locktable

import (
	"math"
	"time"

	"github.com/stile-lock/stile/protocol/invariants"
)

// Time is an instant in nanoseconds on a monotonic clock of the caller; its origin doesn't
// matter. A Shard never goes back in time: an earlier `now` counts as the latest one seen.
type Time int64

// Never is later than every deadline.
const Never Time = math.MaxInt64

// Session identifies a client connection; 0 is none.
type Session uint64

// Config configures a Shard. Every limit is required.
type Config struct {
	DefaultLease time.Duration // for a lease of 0
	MaxLease     time.Duration // limits what a client may ask for

	// HasLongRecords reports whether a record may last for [MaxRecord], whatever MaxLease is. If it is nil, no record may.
	HasLongRecords func() bool

	// ReattachGrace is how long a waiter with a nonce stays in the queue after its
	// connection dropped.
	ReattachGrace time.Duration

	// RememberFinished is how long the nonce of a finished request is remembered, unless
	// MaxFinished newer ones came after it.
	RememberFinished time.Duration
	MaxFinished      int

	// MaxWaitersPerKey limits each key's queue, detached waiters included.
	MaxWaitersPerKey int

	// Seed makes the hash of the keys unpredictable to clients.
	Seed uint64

	// NextToken returns a token greater than every one before it, or false if there is
	// none: then the acquire is refused with no-active.
	NextToken func() (token uint64, ok bool)

	// Record makes every call record its changes for the standbys. The caller takes them
	// with [Shard.Changes], as it takes the effects.
	Record bool

	// Owner returns the owner in a change of another node. If it is nil, accounts have no numbers.
	Owner func(label []byte) *Owner
}

// Shard is one shard of the lock table. Every key always belongs to the same shard. Its
// methods must not be called concurrently.
//
// A method that takes `now` may cause replies to any request. They must be taken with
// [Shard.Effects] before the next call, and those to watches with [Shard.Sightings].
//
// A Shard either serves or is a standby, a copy of a table that another node serves. A
// standby changes only by [Shard.Apply], [Shard.Merge] and [Shard.Install].
type Shard struct {
	cfg     Config
	now     Time
	standby bool
	frozen  bool // see Freeze

	*store
	hashMask uint64 // all ones; tests make hashes collide

	sharing      int            // the number of grants beyond the first of each key
	term         uint16         // the number of promotions, modulo 65536
	waiters      heap[*request] // queued and detached requests, by deadline
	heldRequests heap[*request] // by deadline

	replyOrder replyOrder
	finished   finishedRequests

	requestValues requestValues
	watchers      watchers

	usage   usage
	merging bool // during Merge and EndMerge
	onEnd   func(*Ending)
	ending  Ending
	onStall func(*Stall)
	stall   Stall

	additions    uint64
	lastArrival  uint64
	highestToken uint64 // ever in the table
	effects      []Effect
	changes      []Change
	stats        Stats
	freedAt      Time // during endGrant: when the key became free; else Never

	reservation reservation

	standbySince Time // when the shard last became a standby
	pendingMerge pendingMerge

	callsUnchecked int // calls since the invariants were checked, in test builds

	readSum uint32 // of what readAhead has read, or the compiler would leave those reads out

	requestPool requestPool
	queuePool   queuePool
}

// New returns an empty shard, which serves.
func New(cfg Config) *Shard {
	s := &Shard{
		cfg:      cfg,
		now:      math.MinInt64, // the clock may start below 0
		hashMask: math.MaxUint64,

		freedAt: Never,

		reservation: noReservation(),

		store:      newStore(cfg.Seed),
		replyOrder: newReplyOrder(),
		finished:   newFinishedRequests(&cfg),

		requestValues: requestValues{},
	}
	s.watchers.usage = &s.usage
	return s
}

// begin starts a call: it sets the time.
func (s *Shard) begin(now Time) {
	if invariants.Enabled && len(s.effects) > 0 {
		panic("locktable: Effects was not called after the last call")
	}
	if invariants.Enabled && len(s.changes) > 0 {
		panic("locktable: Changes was not called after the last call")
	}
	s.now = max(s.now, now)
}

// mustServe panics in test builds if the shard is a standby: a request would make it differ
// from the active node.
func (s *Shard) mustServe() {
	if invariants.Enabled && s.standby {
		panic("locktable: a standby got a request")
	}
}

// Now returns the time of the latest call, at which its effects happened.
func (s *Shard) Now() Time { return s.now }

// Held returns the number of held keys. A key whose leases ran out counts until the next
// Advance or request for the key.
func (s *Shard) Held() int { return s.leases.len() - s.sharing }

// Grants returns the number of holders of all keys.
func (s *Shard) Grants() int { return s.leases.len() }

// Additions returns a number that rises whenever a key may have become held.
func (s *Shard) Additions() uint64 { return s.additions }

// Waiting returns the number of waiters, detached ones included.
func (s *Shard) Waiting() int { return s.waiters.len() }

// Finished returns the number of finished requests that the shard remembers.
func (s *Shard) Finished() int { return s.finished.n }

// HighestToken returns the greatest token that was ever granted here or replicated from
// another node, 0 if there is none.
func (s *Shard) HighestToken() uint64 { return s.highestToken }
