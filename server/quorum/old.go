package quorum

import "github.com/stile-lock/stile/server/replication"

// StoredEpoch does nothing.
//
// Deprecated: this member never asks for what it answers.
func (m *Member) StoredEpoch(Time, replication.Epoch, error) {}

// Overrun does nothing.
//
// Deprecated: Next of this member never reports an overrun.
func (m *Member) Overrun(Time, uint8, uint64) {}

// SetRoom is SetSpace for a log that has all that room before it.
//
// Deprecated: call SetSpace.
func (m *Member) SetRoom(now Time, bytes int) { m.SetSpace(now, 0, bytes) }
