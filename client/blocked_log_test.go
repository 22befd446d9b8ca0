package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"
)

// These are the rules of SPEC.md 13.34.

// logWriter calls before for each line, and then keeps the line.
type logWriter struct {
	before func()
	mu     sync.Mutex
	text   strings.Builder
}

func (l *logWriter) Write(line []byte) (int, error) {
	l.before()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *logWriter) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}

func (l *logWriter) option() Option {
	return Logger(slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug})))
}

// shortening grants 3 s, whatever was asked for.
func shortening(c *sconn, r request4) {
	r.lease = 3 * time.Second
	obliging(c, r)
}

func TestABlockedLogHoldsUpNoLock(t *testing.T) {
	virtual(t, func(w *world) {
		free := make(chan struct{})
		defer close(free)
		log := &logWriter{before: func() { <-free }}
		s := w.server("n0:5625", shortening)
		c := w.client("n0:5625", log.option())
		go func() { _, _ = c.Acquire(bg, "warns", Lease(time.Hour)) }()
		time.Sleep(time.Millisecond)
		err := c.Do(bg, "k", func(ctx context.Context, _ *Lock) error {
			w.wantMs("the call for another key", 1)
			limited := w.must(c, "limited", MaxHold(time.Second), Renewed())
			<-limited.Context().Done()
			w.wantMs("the limit", 1001)
			time.Sleep(9500 * time.Millisecond)
			check(t, ctx.Err())
			s.script(silent)
			<-ctx.Done()
			w.wantMs("the loss", 10_001+2970)
			s.script(shortening)
			return nil
		})
		if !errors.Is(err, ErrLeaseLost) {
			t.Error(err)
		}
		check(t, c.Close())
		w.wantMs("the closing", 10_001+2970)
	})
}

func TestACallWaitsForItsOwnWarning(t *testing.T) {
	long := Lease(time.Hour)
	for name, call := range map[string]func(w *world, c *Client) error{
		"Acquire":     func(_ *world, c *Client) error { _, err := c.Acquire(bg, "k", long); return err },
		"AcquireAll":  func(_ *world, c *Client) error { _, err := c.AcquireAll(bg, []string{"a", "b"}, long); return err },
		"Keep":        func(w *world, c *Client) error { return w.must(c, "k").Keep(bg, time.Hour) },
		"Resume":      func(_ *world, c *Client) error { _, err := c.Resume(bg, "k", 1, long); return err },
		"Client.Keep": func(_ *world, c *Client) error { _, _, err := c.Keep(bg, "k", 1, time.Hour); return err },
	} {
		for _, delay := range []time.Duration{300 * time.Millisecond, time.Minute} {
			virtual(t, func(w *world) {
				log := &logWriter{before: func() { time.Sleep(delay) }}
				w.server("n0:5625", shortening)
				c := w.client("n0:5625", log.option())
				check(t, call(w, c))
				w.wantMs(name, min(delay, time.Second).Milliseconds())
				if delay < time.Second && log.count("shortened the lease") != 1 {
					t.Errorf("%s has returned before its warning", name)
				}
				check(t, c.Close())
				time.Sleep(time.Hour)
			})
		}
	}
}

func TestTheWarningOfALossIsInTheLogAfterTheRelease(t *testing.T) {
	virtual(t, func(w *world) {
		log := &logWriter{before: func() { time.Sleep(300 * time.Millisecond) }}
		w.server("n0:5625", obliging)
		c := w.client("n0:5625", log.option())
		l := w.must(c, "k", MaxHold(time.Second))
		<-l.Context().Done()
		err := l.Release(bg)
		if log.count("lock lost") != 1 {
			t.Errorf("Release has returned %v before the warning", err)
		}
		check(t, c.Close())
		time.Sleep(time.Hour)
	})
}

func TestACallThatNoServerHasServedWaitsForTheWarningsAboutConnections(t *testing.T) {
	virtual(t, func(w *world) {
		log := &logWriter{before: func() { time.Sleep(300 * time.Millisecond) }}
		w.server("n0:5625", func(c *sconn, _ request4) {
			c.s.refuse()
			c.send("nonsense")
		})
		c := w.client("n0:5625", log.option())
		_, err := c.TryAcquire(bg, "k")
		if err == nil || log.count("a line that is no answer") == 0 {
			t.Errorf("TryAcquire has returned %v before its warning", err)
		}
		check(t, c.Close())
		time.Sleep(time.Hour)
	})
}

func TestOneCauseGivesTenWarningsAndACount(t *testing.T) {
	for name, end := range map[string]func(c *Client){
		"after 10 s": func(*Client) { time.Sleep(11 * time.Second) },
		"at closing": func(c *Client) { _ = c.Close() },
	} {
		virtual(t, func(w *world) {
			log := &logWriter{before: func() { time.Sleep(time.Millisecond) }}
			w.server("n0:5625", obliging)
			c := w.client("n0:5625", log.option())
			for i := range 50 {
				w.must(c, fmt.Sprint("k", i), MaxHold(time.Second))
			}
			time.Sleep(time.Second)
			end(c)
			if log.count(`msg="stile: lock lost`) != 10 || log.count(`left out" warning="stile: lock lost`) != 1 || log.count("count=40") != 1 {
				t.Errorf("%s, the log is %s", name, &log.text)
			}
			check(t, c.Close())
		})
	}
}
