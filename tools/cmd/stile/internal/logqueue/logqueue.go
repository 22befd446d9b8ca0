// Package logqueue writes to standard error in the background. Without it, a full pipe or Ctrl+S
// would keep stile from ending a job whose lock is lost (SPEC.md 13.34).
package logqueue

import (
	"bytes"
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	maxLines   = 1000
	flushLimit = time.Second
)

// Queue is an io.Writer that never blocks. Each Write is a line. The lines are written whole and in
// order. A line that finds the queue full is dropped, and a warning in its place says how many were.
type Queue struct {
	to io.Writer

	mu      sync.Mutex
	lines   []line
	empty   chan struct{} // is closed when all lines are written; nil while no goroutine writes
	blocked bool          // a Flush has given up, and no line was written since
}

type line struct {
	text         []byte
	droppedAfter int
}

// New returns an empty queue, which has no goroutine.
func New(to io.Writer) *Queue { return &Queue{to: withoutSIGPIPE(to)} }

// Write never fails, because stile has no other place to report that.
func (q *Queue) Write(text []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) == maxLines {
		q.lines[maxLines-1].droppedAfter++
		return len(text), nil
	}
	q.lines = append(q.lines, line{text: bytes.Clone(text)})
	if q.empty == nil {
		q.empty = make(chan struct{})
		go q.writeAll()
	}
	return len(text), nil
}

// Flush waits until all lines are written, for one second at most. It doesn't wait a second time
// for the same line.
func (q *Queue) Flush() {
	q.mu.Lock()
	empty, blocked := q.empty, q.blocked
	q.mu.Unlock()
	if empty == nil || blocked {
		return
	}
	select {
	case <-empty:
	case <-time.After(flushLimit):
		q.mu.Lock()
		q.blocked = q.empty == empty
		q.mu.Unlock()
	}
}

func (q *Queue) writeAll() {
	restore := blockSIGTTOU()
	defer restore()
	for {
		next, found := q.take()
		if !found {
			return
		}
		// Each line has a write of its own, because the job writes to the same file.
		_, _ = q.to.Write(next.text)
		if next.droppedAfter > 0 {
			_, _ = fmt.Fprintf(q.to, "stile: warning: %d log lines were dropped, because standard error was blocked\n", next.droppedAfter)
		}
	}
}

// take removes the first line. If there is none, the caller's goroutine must end.
func (q *Queue) take() (first line, found bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.blocked = false
	if len(q.lines) == 0 {
		close(q.empty)
		q.empty, q.lines = nil, nil
		return line{}, false
	}
	first, q.lines = q.lines[0], q.lines[1:]
	return first, true
}
