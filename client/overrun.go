package client

import (
	"cmp"
	"log/slog"
	"sync/atomic"
	"time"
)

// overrunAfter is how long work may go on after the loss of its lock without a warning (SPEC.md 13.32).
const overrunAfter = 5 * time.Second

// overrun tells whether the work of a lock's block is running, and has had no warning.
type overrun struct {
	own atomic.Bool
	// shared replaces own in a block with several keys. It is used only within a step.
	shared *atomic.Bool
}

// watchOverrun is called within a step, when the work was told to stop for this cause.
func (l *Lock) watchOverrun(cause error) {
	if cause == ErrReleased || cause == ErrDetached {
		return
	}
	isRunning := cmp.Or(l.overrun.shared, &l.overrun.own)
	time.AfterFunc(overrunAfter, func() {
		wasRunning := isRunning.Swap(false)
		if wasRunning {
			l.c.warn(slog.LevelWarn, "stile: the work still runs after the loss of its lock: it must return when its context ends", "key", l.Key(), "cause", cause)
		}
	})
}
