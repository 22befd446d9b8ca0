// Package logqueue stands between a client and its logger, so that a handler that blocks holds up no lock (SPEC.md 13.34).
package logqueue

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"sync"
	"time"
)

const (
	// Limit is how many lines can wait for the handler.
	Limit = 1000
	// Patience is the longest wait for a line.
	Patience = time.Second
)

// Queue passes lines to a handler in their order. It has a goroutine only while it has lines.
type Queue struct {
	handler slog.Handler

	mu sync.Mutex
	// lines are not written yet. The handler has had the first one since blockedAt.
	lines     []slog.Record
	blockedAt time.Time
	dropped   int           // since the last of lines
	empty     chan struct{} // is closed when all lines are written; nil while there is no goroutine
}

// New returns an empty queue.
func New(handler slog.Handler) *Queue { return &Queue{handler: handler} }

// Debug adds a line for debugging.
func (q *Queue) Debug(text string, attrs ...any) { q.Add(slog.LevelDebug, text, attrs...) }

// Warn adds a warning.
func (q *Queue) Warn(text string, attrs ...any) { q.Add(slog.LevelWarn, text, attrs...) }

// Add never blocks, and calls no method of the handler.
func (q *Queue) Add(level slog.Level, text string, attrs ...any) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) >= Limit || q.dropped > 0 {
		q.dropped++
		return
	}
	q.lines = append(q.lines, newRecord(level, text, attrs...))
	if q.empty == nil {
		q.empty = make(chan struct{})
		q.blockedAt = time.Now()
		go q.writeAll(q.lines[0])
	}
}

// WriteNow calls the handler in this goroutine, which must guard no lock.
func (q *Queue) WriteNow(level slog.Level, text string, attrs ...any) {
	q.write(newRecord(level, text, attrs...))
}

func newRecord(level slog.Level, text string, attrs ...any) slog.Record {
	var source [1]uintptr
	runtime.Callers(3, source[:]) // the caller of Add or WriteNow
	record := slog.NewRecord(time.Now(), level, text, source[0])
	record.Add(attrs...)
	return record
}

func (q *Queue) writeAll(first slog.Record) {
	for line, found := first, true; found; line, found = q.advance() {
		q.write(line)
	}
}

func (q *Queue) write(record slog.Record) {
	defer func() {
		reason := recover()
		if reason != nil {
			fmt.Fprintf(os.Stderr, "stile: the log handler has panicked at the line %q: %v\n", record.Message, reason)
		}
	}()
	ctx := context.Background()
	if q.handler.Enabled(ctx, record.Level) {
		_ = q.handler.Handle(ctx, record) // slog.Logger ignores the error too
	}
}

// advance removes the line that is written, and returns the next one.
func (q *Queue) advance() (next slog.Record, found bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lines[0] = slog.Record{}
	q.lines = q.lines[1:]
	// Lines are dropped until the queue is half empty. Otherwise the counts could take all places of a slow log.
	if q.dropped > 0 && len(q.lines) <= Limit/2 {
		q.lines = append(q.lines, newRecord(slog.LevelWarn, "stile: log lines were dropped, because the log was blocked or too slow", "count", q.dropped))
		q.dropped = 0
	}
	if len(q.lines) == 0 {
		q.lines = nil
		close(q.empty)
		q.empty = nil
		return slog.Record{}, false
	}
	q.blockedAt = time.Now()
	return q.lines[0], true
}

// Flush returns when all lines are written. It gives up when ctx ends, and Patience after the handler got its present line.
func (q *Queue) Flush(ctx context.Context) {
	q.mu.Lock()
	empty, giveUpAt := q.empty, q.blockedAt.Add(Patience)
	q.mu.Unlock()
	if empty == nil {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, giveUpAt)
	defer cancel()
	select {
	case <-empty:
	case <-ctx.Done():
	}
}
