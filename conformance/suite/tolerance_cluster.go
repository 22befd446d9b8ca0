package suite

import "time"

// These are the tolerances of the cluster half. The user sets the failover time.
const (
	// Joined gives the standbys of a new cluster time to receive the lock table.
	// Clients can't see when they have it.
	Joined = 500 * time.Millisecond

	// Replicated gives a change time to reach the standbys, where a failover must not
	// lose it.
	Replicated = time.Second

	// PollEvery is the pause between two polls of one node.
	PollEvery = 50 * time.Millisecond

	// ProbeEvery is the pause between two checks for an active node. It adds to the
	// measured failover time.
	ProbeEvery = 10 * time.Millisecond

	// HeldInHandoff is how long a successor may hold a request that its predecessor
	// has redirected.
	HeldInHandoff = time.Second

	// Held is how long a node may hold a request while it knows no active node: the 2
	// s of SPEC.md 12.3, plus a tolerance.
	Held = 2*time.Second + Late

	// HeldLeast is how long a starting node must hold a request before it answers
	// no-active.
	HeldLeast = 300 * time.Millisecond

	// Settled is how soon exactly one node must be active after a partition or a
	// start. SPEC.md sets no limit; the reference node needs a reconnect and a failure
	// timeout.
	Settled = 5 * time.Second

	// Alone is how long the suite checks that one node stays the only active one.
	Alone = 1500 * time.Millisecond

	// Partitioned is the length of a partial partition: three times the usual failure
	// timeout.
	Partitioned = 3 * time.Second

	// TakenBack is the limit for a failback, including the start of the node.
	TakenBack = 10 * time.Second

	// Stalled is the time between a node's answers to pings from which its peers may have
	// taken it for dead. The reference node's quickest takeover needs 600 ms of silence.
	Stalled = 400 * time.Millisecond

	// Stopped is the limit for a graceful stop.
	Stopped = 15 * time.Second
)
