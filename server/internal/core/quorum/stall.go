package quorum

import (
	"log/slog"
	"time"
)

// stallAfter is how long a write may take before its disk counts as failed. It is well above the hiccups
// of a busy disk, and below the 10 s for which clients look for an active node.
const stallAfter = 5 * time.Second

// logHealth says whether the node's log can count for a majority.
type logHealth uint8

const (
	logWorks   logHealth = iota
	logStalled           // a write hangs
	logInDoubt           // it has lost its end: see resolveDoubt
)

func healthOf(state State) logHealth {
	if state.LostEnd {
		return logInDoubt
	}
	return logWorks
}

// failed reports whether the node takes no part in the consensus.
func (h logHealth) failed() bool { return h != logWorks }

func (h logHealth) inDoubt() bool { return h == logInDoubt }

// noteStall reports whether a stall has begun or ended. A working disk does not end the doubt: the log
// still lacks what the node may have acknowledged.
func (h *logHealth) noteStall(stalled bool) (changed bool) {
	switch {
	case stalled && *h == logWorks:
		*h = logStalled
	case !stalled && *h == logStalled:
		*h = logWorks
	default:
		return false
	}
	return true
}

// endDoubt is called when the log in doubt is discarded.
func (h *logHealth) endDoubt() { *h = logWorks }

// watchDisk notes whether a write of the log hangs. Such a node ignores the engine's messages: it would
// collect entries without limit, and its answers to heartbeats would feign a majority.
func (m *Member) watchDisk() {
	stalled := m.disk.busy && m.now-m.disk.began > stallAfter
	if !m.health.noteStall(stalled) {
		return
	}
	if stalled {
		m.log(slog.LevelError, "disk stalled", slog.Duration("for", stallAfter),
			slog.String("hint", "this node counts for no majority until the write ends: check the disk of the state directory"))
	} else {
		m.log(slog.LevelInfo, "disk recovered")
	}
}

const whyCannotLead = "it can't write its state directory"

// cannotLead reports whether the disk keeps this node from being active. One that only lacks an epoch
// still votes.
func (m *Member) cannotLead() bool {
	lacksEpoch := !m.table.serves() && m.epochs.stalled(m.now)
	return m.health.failed() || lacksEpoch
}

// hasMajority reports whether this node belongs to a majority that can store changes.
func (m *Member) hasMajority() bool {
	return !m.health.failed() && m.majority(func(p *peer) bool { return m.live(p) && !p.said.Stalled })
}
