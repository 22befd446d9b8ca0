// Package logqueue writes log lines in the background. Without it, a full pipe would block the
// whole node.
package logqueue

import (
	"bytes"
	"io"
	"sync"
	"time"
)

// Queue is an io.Writer that never blocks. Each Write is a line. One goroutine writes the lines
// whole and in order. Lines that do not fit are lost, and a line in their place says how many.
type Queue struct {
	to    io.Writer
	note  func(to io.Writer, lost int)
	lines chan []byte
	ended chan struct{} // closed when all lines are written after Close

	mu     sync.Mutex
	gap    int    // how many lines were lost after those in the channel
	lost   uint64 // in all
	closed bool
}

// New returns a queue of so many lines. note writes a line that says how many were lost.
func New(to io.Writer, lines int, note func(to io.Writer, lost int)) *Queue {
	q := &Queue{to: to, note: note, lines: make(chan []byte, lines), ended: make(chan struct{})}
	go q.run()
	return q
}

// Write implements io.Writer.
func (q *Queue) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return len(line), nil
	}
	if q.gap == 0 { // else the line would come before the note
		select {
		case q.lines <- bytes.Clone(line):
			return len(line), nil
		default:
		}
	}
	q.gap++
	q.lost++
	return len(line), nil
}

// Lost is how many lines were lost so far.
func (q *Queue) Lost() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.lost
}

// Close drops further lines, and returns when the queued ones are written, or after the limit. It
// may be called more than once.
func (q *Queue) Close(limit time.Duration) {
	q.mu.Lock()
	if !q.closed {
		q.closed = true
		close(q.lines)
	}
	q.mu.Unlock()
	select {
	case <-q.ended:
	case <-time.After(limit):
	}
}

func (q *Queue) run() {
	defer close(q.ended)
	for line := range q.lines {
		_, err := q.to.Write(line) // one write for each line: other processes may write to the same pipe
		q.mu.Lock()
		gap := 0
		if err != nil {
			q.lost++
		}
		if len(q.lines) == 0 {
			gap, q.gap = q.gap, 0
		}
		q.mu.Unlock()
		if gap > 0 {
			q.note(q.to, gap)
		}
	}
}
