// Package ratelog limits how often a log line is repeated: clients, or an unstable network, could
// fill the disk otherwise.
package ratelog

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"
)

// Every is the shortest time between two logs of a [Line] by default.
const Every = 10 * time.Second

// Line is a rate-limited log line. The zero value is ready to use.
type Line struct {
	Every time.Duration // 0: the default
	// Burst, if not 0, is how many lines are logged at once before the limit applies. And of the
	// lines above the limit, the latest is logged as soon as the limit allows: so the last line
	// in the log always shows the present state.
	Burst int

	mu      sync.Mutex
	used    int       // lines that count against the limit
	since   time.Time // when used was last reduced
	skipped int
	latest  func() // logs the latest line above the limit
}

// Log logs the line, with the number of lines that were left out before it, or leaves it out.
func (w *Line) Log(l *slog.Logger, level slog.Level, text string, attrs ...slog.Attr) {
	every := cmp.Or(w.Every, Every)
	w.mu.Lock()
	now := time.Now()
	if freed := int(now.Sub(w.since) / every); freed >= w.used {
		w.used, w.since = 0, now
	} else {
		w.used -= freed
		w.since = w.since.Add(time.Duration(freed) * every)
	}
	if w.used == max(w.Burst, 1) {
		w.skipped++
		if w.Burst > 0 {
			if w.latest == nil {
				time.AfterFunc(w.since.Add(every).Sub(now), w.logLatest)
			}
			w.latest = func() { w.Log(l, level, text, attrs...) }
		}
		w.mu.Unlock()
		return
	}
	skipped := w.skipped
	w.used++
	w.skipped, w.latest = 0, nil
	w.mu.Unlock()
	if skipped > 0 {
		attrs = append(attrs[:len(attrs):len(attrs)], slog.Int("not_logged_before", skipped))
	}
	l.LogAttrs(context.Background(), level, text, attrs...)
}

func (w *Line) logLatest() {
	w.mu.Lock()
	latest := w.latest
	if w.latest = nil; latest != nil {
		w.skipped--
	}
	w.mu.Unlock()
	if latest != nil {
		latest()
	}
}
