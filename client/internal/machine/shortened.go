package machine

import (
	"log/slog"
	"slices"
	"time"
)

// maxShortenedWarnings bounds the log of a program that computes another lease for each call.
const maxShortenedWarnings = 10

// warnIfShortened logs that a server has granted less than the user asked for, as after a wrong unit (SPEC.md 13.33).
// An answer tells only what is left of a lease, so all the time since began may be missing from it.
// call is nil if its caller has given up.
func (m *Machine) warnIfShortened(call *Call, key string, asked, granted time.Duration, began Time) {
	if granted+(m.now-began)+time.Millisecond >= counted(asked) {
		return
	}
	if len(m.shortened) >= maxShortenedWarnings || slices.Contains(m.shortened, asked) {
		return
	}
	m.shortened = append(m.shortened, asked)
	const text = "stile: the node has shortened the lease: check its unit, the node's max-lease and the account's limits"
	line := Log{Level: slog.LevelWarn, Text: text, Attrs: []any{"key", key, "asked", asked, "granted", granted}}
	if call != nil {
		line.Waiter = call.Waiter
	}
	m.emit(line)
}
