package locktable

import (
	"time"

	"github.com/stile-lock/stile/server/internal/core/histogram"
)

// GrantKind is how a request got its grant.
type GrantKind uint8

const (
	// Immediate: the key was free.
	Immediate GrantKind = iota
	// FromQueue: the request had to wait.
	FromQueue
	// Repeated: the client repeated a request that already had its grant.
	Repeated
	// Adopted: another active node had granted the key; see Merge.
	Adopted
	grantKinds
)

var grantKindNames = [grantKinds]string{"immediate", "queued", "repeated", "adopted"}

func (k GrantKind) String() string { return grantKindNames[k] }

// EndKind is how a grant ended.
type EndKind uint8

const (
	Released EndKind = iota
	Cancelled
	Expired
	// Broken: an operator ended it.
	Broken
	// Undone: the reply was lost with the connection.
	Undone
	// EndedByMerge: another active node had ended it, or had granted the key as well.
	EndedByMerge
	endKinds
)

var endKindNames = [endKinds]string{"released", "cancelled", "expired", "broken", "undone", "partition"}

func (k EndKind) String() string { return endKindNames[k] }

// TimeoutKind is why an acquire timed out.
type TimeoutKind uint8

const (
	// AtLimit: its wait ended.
	AtLimit TimeoutKind = iota
	// AtOnce: the key was held, and the client did not want to wait.
	AtOnce
	// ByCancel: it was cancelled.
	ByCancel
	timeoutKinds
)

var timeoutKindNames = [timeoutKinds]string{"limit", "no_wait", "cancelled"}

func (k TimeoutKind) String() string { return timeoutKindNames[k] }

// Stats are the counters of a shard since it was made. A standby does not count what it
// copies.
type Stats struct {
	Granted  [grantKinds]uint64
	Ended    [endKinds]uint64
	TimedOut [timeoutKinds]uint64

	// Wait is how long granted requests waited. Immediate grants count, Repeated and
	// Adopted ones do not.
	Wait histogram.Counts
	// Hold is how long keys were held. Grants that were undone, or made before the last
	// promotion, do not count. A record counts until it became one.
	Hold histogram.Counts
}

// Stats returns the counters. They are valid until the next call of a method.
func (s *Shard) Stats() *Stats { return &s.stats }

// Add adds the counters of another shard.
func (t *Stats) Add(o *Stats) {
	for i := range t.Granted {
		t.Granted[i] += o.Granted[i]
	}
	for i := range t.Ended {
		t.Ended[i] += o.Ended[i]
	}
	for i := range t.TimedOut {
		t.TimedOut[i] += o.TimedOut[i]
	}
	t.Wait.Add(&o.Wait)
	t.Hold.Add(&o.Hold)
}

func (t *Stats) grant(kind GrantKind, waited time.Duration) {
	t.Granted[kind]++
	t.Wait.Observe(waited)
}

func (t *Stats) end(how EndKind, held time.Duration, noHold bool) {
	t.Ended[how]++
	if !noHold {
		t.Hold.Observe(held)
	}
}
