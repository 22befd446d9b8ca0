package quorum

import (
	"log/slog"
	"time"
)

// stallAfter is how long a write may take before its disk counts as failed. It is well above the hiccups
// of a busy disk, and below the 10 s for which clients look for an active node.
const stallAfter = 5 * time.Second

// watchDisk notes whether a write of the log hangs. Such a node ignores the engine's messages: it would
// collect entries without limit, and its answers to heartbeats would feign a majority.
func (m *Member) watchDisk() {
	if m.inDoubt {
		return // and it stays out in the same way
	}
	stalled := m.disk.busy && m.now-m.disk.began > stallAfter
	if stalled && !m.stalled {
		m.log(slog.LevelError, "disk stalled", slog.Duration("for", stallAfter),
			slog.String("hint", "this node counts for no majority until the write ends: check the disk of the state directory"))
	} else if m.stalled && !stalled {
		m.log(slog.LevelInfo, "disk recovered")
	}
	m.stalled = stalled
}

const whyCannotLead = "it can't write its state directory"

// cannotLead reports whether the disk keeps this node from being active. One that only lacks an epoch
// still votes.
func (m *Member) cannotLead() bool {
	lacksEpoch := !m.table.serves() && m.epochs.stalled(m.now)
	return m.stalled || lacksEpoch
}

// hasMajority reports whether this node belongs to a majority that can store changes.
func (m *Member) hasMajority() bool {
	return !m.stalled && m.majority(func(p *peer) bool { return m.live(p) && !p.said.Stalled })
}
