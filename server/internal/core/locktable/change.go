package locktable

import "time"

// ChangeKind is the kind of a [Change].
type ChangeKind uint8

// The comments name the fields that are set, besides Key. The numbers are sent to other nodes and
// stored in quorum mode, so a new kind goes to the end.
const (
	// GrantMade: Token, Lease (remaining), Age, Nonce, Share, Value, Record, Owner, Waited. A waiter with this
	// nonce is no longer queued. A grant that exists can become a record by it, never the reverse.
	GrantMade ChangeKind = iota + 1
	// GrantKept: Token, Lease (remaining).
	GrantKept
	// GrantEnded: Token, Expired, How, and in Owner who has broken it. The request of the grant is finished.
	GrantEnded
	// GrantUndone: Token. The request id of the grant is removed. If the request
	// returns to the queue, a WaiterQueued follows.
	GrantUndone
	// WaiterQueued: Nonce, Arrival, Wait (remaining), Asked, Age, Share, Value, Owner. If the waiter is
	// queued already, this updates it; the greater age counts.
	WaiterQueued
	// WaiterLeft: Nonce. The request id is removed.
	WaiterLeft
	// RequestFinished: Nonce, Expired. A waiter with this nonce is no longer queued.
	RequestFinished
	// FinishedEarlier: Pair, Age, Expired; no Key. A request finished some time ago.
	// Snapshots and merges contain these, and the cancel of an expired request.
	FinishedEarlier
	// TokenSeen: Token, the highest that the table ever had; no Key. Snapshots and
	// merges contain it.
	TokenSeen
	// LeasesExtended: Lease, which is added to all leases; no Key. It follows a merge, and is
	// for every shard. Applied twice, it makes leases end late, never early.
	LeasesExtended
	// GrantUntied: Token. The grant outlives the lifeline of its client.
	GrantUntied
	// GrantSoftBroken is a soft break: Token, and in Owner who has broken it.
	GrantSoftBroken
)

// Change is one change of the table, for the standbys. A row of a snapshot has the same
// form. Applying a change twice does no harm.
//
// Only waiters with a nonce are replicated: no other client could find its place again on
// another node. Times are sent as durations, remaining or past, as the nodes have no common
// clock. So a deadline on a standby is late by the delay of the message, never early.
type Change struct {
	Kind    ChangeKind
	Share   uint16 // how many may hold the key together; 0 for a lock
	Key     []byte // valid until the next call of a method
	Token   uint64
	Nonce   Nonce
	Lease   time.Duration
	Wait    time.Duration // Forever without a limit
	Asked   time.Duration // the requested lease; 0 is the default
	Arrival uint64        // orders the waiters of a key
	Pair    [16]byte      // the fingerprint of key and nonce
	Age     time.Duration // since the request finished, the grant was made, or the client first asked

	// Expired: the wait or the lease ran out, and no client ended the request. Another
	// active node may still have the grant.
	Expired bool

	Record bool   // the grant is a record; it has a value then
	Value  string // may be empty

	// A standby takes Waited only with an Owner.
	Owner  []byte // for ParseOwner; may be empty
	Waited time.Duration
	How    EndKind // if it is not Expired

	// These are set if a node reads the change from its log. They are not sent.
	Ago      time.Duration // how old the change is
	Reported bool          // the node reads it again, so OnEnd has told of it before
	Own      bool          // the node has made it, and lost its role before it was committed
}

// Forever is a wait without a limit.
const Forever time.Duration = 1<<63 - 1

// KeyHash returns the [HashKey] of the changed key. A TokenSeen has none.
func (c *Change) KeyHash() uint64 {
	if c.Kind == FinishedEarlier {
		return spread(uint32(decodeFingerprint(c.Pair).Hi >> 32))
	}
	return HashKey(c.Key)
}

// Subject identifies the grant or the request that a row of a snapshot describes. It is the same on every node.
func (c *Change) Subject() [16]byte {
	switch c.Kind {
	case FinishedEarlier:
		return c.Pair
	case WaiterQueued:
		return encodeFingerprint(fingerprintOf(c.Key, &c.Nonce))
	}
	return encodeFingerprint(tokenFingerprint(c.Key, c.Token))
}

// Changes returns the changes that the calls since the last Changes have made, in order.
// The slice and its keys are valid until the next call of a method.
func (s *Shard) Changes() []Change {
	out := s.changes
	s.changes = s.changes[:0]
	return out
}

// recordWaiter records that a request waits, or what changed about it.
func (s *Shard) recordWaiter(r *request) {
	if s.cfg.Record && !s.standby {
		s.changes = append(s.changes, s.waiterChange(r))
	}
}

// recordIrreversible records an untie or a soft break, which last as long as the grant.
func (s *Shard) recordIrreversible(g *grant, c Change) {
	g.updatedAt = second(s.now) // so that a merge has the grant
	g.flags |= severalSessions  // an undone grant would go to its waiter again, without the change
	if s.cfg.Record {
		s.changes = append(s.changes, c)
	}
}

// recordNonce records a change that has only a key and a nonce.
func (s *Shard) recordNonce(kind ChangeKind, lock *lockState, nonce Nonce) {
	if s.cfg.Record && !s.standby {
		s.changes = append(s.changes, Change{Kind: kind, Key: s.key(lock), Nonce: nonce})
	}
}

func (s *Shard) waiterChange(r *request) Change {
	wait := Forever
	if r.place.until != Never {
		wait = max(0, time.Duration(r.place.until-s.now))
	}
	c := Change{
		Kind: WaiterQueued, Key: s.key(r.lock), Nonce: s.nonceOf(r.id),
		Wait: wait, Asked: r.place.lease, Arrival: r.place.arrival, Age: time.Duration(s.now - r.place.since),
	}
	s.setTermsOfChange(&c, s.termsOfRequest(r))
	return c
}
