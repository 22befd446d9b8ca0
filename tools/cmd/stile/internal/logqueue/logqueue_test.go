package logqueue

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// pipe takes one line for each value that is sent to it, and all lines once it is closed.
type pipe struct {
	reads chan struct{}
	text  strings.Builder
}

func (p *pipe) Write(b []byte) (int, error) {
	<-p.reads
	return p.text.Write(b)
}

func flushTakes(t *testing.T, q *Queue, want time.Duration) {
	t.Helper()
	began := time.Now()
	q.Flush()
	took := time.Since(began)
	if took != want {
		t.Errorf("Flush took %v, want %v", took, want)
	}
}

// synctest also fails if a goroutine is left at the end.
func TestOrderAndCountOfDroppedLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pipe{reads: make(chan struct{})}
		q := New(p)
		var want strings.Builder
		for i := range 1 + maxLines + 7 {
			_, _ = fmt.Fprintln(q, i)
			synctest.Wait()
			if i <= maxLines {
				fmt.Fprintln(&want, i)
			}
		}
		p.reads <- struct{}{}
		synctest.Wait()
		_, _ = fmt.Fprintln(q, "last")
		want.WriteString("stile: warning: 7 log lines were dropped, because standard error was blocked\nlast\n")
		close(p.reads)
		flushTakes(t, q, 0)
		if p.text.String() != want.String() {
			t.Errorf("got:\n%s", &p.text)
		}
	})
}

func TestFlushWaitsOnceForEachBlockedLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pipe{reads: make(chan struct{})}
		defer close(p.reads)
		q := New(p)
		flushTakes(t, q, 0)
		_, _ = fmt.Fprintln(q, "one")
		_, _ = fmt.Fprintln(q, "two")
		flushTakes(t, q, time.Second)
		flushTakes(t, q, 0)
		p.reads <- struct{}{}
		synctest.Wait()
		time.AfterFunc(300*time.Millisecond, func() { p.reads <- struct{}{} })
		flushTakes(t, q, 300*time.Millisecond)
	})
}
