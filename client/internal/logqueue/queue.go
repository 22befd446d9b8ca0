// Package logqueue stands between a client and its logger, so that a handler that blocks holds up no lock (SPEC.md 13.34).
package logqueue

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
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
	handler   slog.Handler
	isWriting atomic.Bool // changes only under mu

	mu sync.Mutex
	// lines are not written yet. The handler has had the first one since blockedAt.
	lines     []*line
	blockedAt time.Time
	dropped   int // since the last of lines
}

type line struct {
	record  slog.Record
	key     string
	written chan struct{}
}

// New returns an empty queue.
func New(handler slog.Handler) *Queue { return &Queue{handler: handler} }

// Debug adds a line that concerns no key.
func (q *Queue) Debug(text string, attrs ...any) { q.Add(slog.LevelDebug, "", text, attrs...) }

// Warn adds a warning that concerns no key.
func (q *Queue) Warn(text string, attrs ...any) { q.Add(slog.LevelWarn, "", text, attrs...) }

// Add never blocks, and calls no method of the handler. key is that of the lock which the line concerns, or "".
func (q *Queue) Add(level slog.Level, key, text string, attrs ...any) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) >= Limit || q.dropped > 0 {
		q.dropped++
		return
	}
	q.push(level, key, text, attrs...)
	if !q.isWriting.Load() {
		q.isWriting.Store(true)
		q.blockedAt = time.Now()
		go q.writeAll(q.lines[0])
	}
}

func (q *Queue) push(level slog.Level, key, text string, attrs ...any) {
	var source [1]uintptr
	runtime.Callers(3, source[:]) // the caller of Add
	l := &line{record: slog.NewRecord(time.Now(), level, text, source[0]), key: key, written: make(chan struct{})}
	l.record.Add(attrs...)
	q.lines = append(q.lines, l)
}

func (q *Queue) writeAll(first *line) {
	for l := first; l != nil; l = q.advance() {
		q.write(l.record)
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

// advance removes the line that is written, and returns the next one or nil.
func (q *Queue) advance() *line {
	q.mu.Lock()
	defer q.mu.Unlock()
	close(q.lines[0].written)
	q.lines[0] = nil
	q.lines = q.lines[1:]
	// Lines are dropped until the queue is half empty. Otherwise the counts could take all places of a slow log.
	if q.dropped > 0 && len(q.lines) <= Limit/2 {
		q.push(slog.LevelWarn, "", "stile: log lines were dropped, because the log was blocked or too slow", "count", q.dropped)
		q.dropped = 0
	}
	if len(q.lines) == 0 {
		q.lines = nil
		q.isWriting.Store(false)
		return nil
	}
	q.blockedAt = time.Now()
	return q.lines[0]
}

// Wait returns when the lines so far that concern one of the keys are written. See [Queue.Flush] for how long it waits.
func (q *Queue) Wait(keys ...string) {
	if q.isWriting.Load() {
		q.waitFor(context.Background(), func(l *line) bool { return slices.Contains(keys, l.key) })
	}
}

// Flush returns when all lines so far are written. It gives up when ctx ends, after Patience, and when the handler
// has had one line for that long.
func (q *Queue) Flush(ctx context.Context) {
	if q.isWriting.Load() {
		q.waitFor(ctx, func(*line) bool { return true })
	}
}

func (q *Queue) waitFor(ctx context.Context, isWanted func(*line) bool) {
	l, patience := q.lastOf(isWanted)
	if l == nil {
		return
	}
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-l.written:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// lastOf returns nil if no line is wanted, or if a wait would be in vain.
func (q *Queue) lastOf(isWanted func(*line) bool) (last *line, patience time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	patience = Patience - time.Since(q.blockedAt)
	for i := len(q.lines) - 1; i >= 0 && patience > 0; i-- {
		if isWanted(q.lines[i]) {
			return q.lines[i], patience
		}
	}
	return nil, 0
}
