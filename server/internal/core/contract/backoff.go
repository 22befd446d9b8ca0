package contract

import (
	"fmt"
	"time"
)

const (
	// Trial is how long something must go well for its earlier failures to be forgotten.
	Trial = 60 * time.Second
	// MaxBackoff limits the times that Doubled returns.
	MaxBackoff = 60 * time.Second
	// firstBackoff is the shortest time after a failure, for a setting that is zero or nearly so.
	firstBackoff = time.Second
)

// Backoff counts the failures of something that costs clients an outage each time, so that it is tried ever more rarely.
type Backoff struct {
	failures int
	since    Time // when the present trial began; 0: there is none, so nothing is forgotten
}

// Failures is how many have followed each other without a whole Trial between them.
func (b *Backoff) Failures(now Time) int {
	if b.since != 0 && now-b.since >= Trial {
		return 0
	}
	return b.failures
}

// Fail counts a failure, and begins a trial.
func (b *Backoff) Fail(now Time) {
	b.BeginTrial(now)
	b.failures++
}

// BeginTrial begins the time after which the failures are forgotten.
func (b *Backoff) BeginTrial(now Time) {
	b.failures = b.Failures(now)
	b.since = now
}

// EndTrial ends the trial. If it was cut short, the failures stay, and failed adds one.
func (b *Backoff) EndTrial(now Time, failed bool) {
	cutShort := b.since != 0 && now-b.since < Trial
	b.failures = b.Failures(now)
	b.since = 0
	if cutShort && failed {
		b.failures++
	}
}

// Doubled doubles a time so often, up to MaxBackoff. A time above that limit stays as it is.
func Doubled(d time.Duration, times int) time.Duration {
	for ; times > 0 && d < MaxBackoff; times-- {
		d = min(max(2*d, firstBackoff), MaxBackoff)
	}
	return d
}

// ReportedFailures is how many failures make a problem for the operator. One may be an accident.
const ReportedFailures = 2

// FailbackProblem is the problem of a peer that keeps losing the role soon after a failback.
func FailbackProblem(id uint8, failures int, wait time.Duration) string {
	const text = "node %d has lost the active role %d times soon after it got it, so it must be ready for %v before the next failback: " +
		"see its log for pauses and crashes, and check its CPU limit, its memory and its network"
	return fmt.Sprintf(text, id, failures, wait)
}
