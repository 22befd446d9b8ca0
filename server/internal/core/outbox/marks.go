package outbox

import (
	"math"
	"sync/atomic"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// Marks are the positions up to which the replication log is safe. The cluster's logic moves them. All shards and
// connections of a node share one Marks, and any goroutine may use it.
type Marks struct {
	// Committed is the position up to which any answer may leave.
	Committed atomic.Uint64
	// Written is the position up to which the answer to a release may leave. It counts only with the durability Disk.
	Written atomic.Uint64

	durability contract.Durability
}

// NewMarks returns the marks of a node that is not active. Such a node makes no changes, so no answer waits.
func NewMarks(durability contract.Durability) *Marks {
	m := &Marks{durability: durability}
	m.Committed.Store(math.MaxUint64)
	m.Written.Store(math.MaxUint64)
	return m
}

// reached reports whether a wait is over.
func (m *Marks) reached(w wait) bool {
	return w.pos <= m.Committed.Load() || w.writeSuffices && w.pos <= m.Written.Load()
}
