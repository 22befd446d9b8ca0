package client

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"
)

type slowWriter struct{}

func (slowWriter) Write(text []byte) (int, error) {
	time.Sleep(500 * time.Millisecond)
	return len(text), nil
}

func TestALeaseEndsOnTimeAfterASlowLogHandler(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", obliging)
		c := w.client("n0:5625", Logger(slog.New(slog.NewTextHandler(slowWriter{}, nil))))
		defer func() { _ = c.Close() }() // before the server stops, or the handler sleeps while others wait for the client
		w.must(c, "warns", MaxHold(2*time.Second))
		<-w.must(c, "k", Lease(3*time.Second)).Context().Done()
		w.wantMs("the end of the lease", 2970)
	})
}

// The hook may wait for a mutex that the program holds while it uses another lock.
func TestTheLossOfALockIsNotToldInTheCallerOfAnother(t *testing.T) {
	var program sync.Mutex
	const count = 20
	losses := make(chan struct{}, count)
	hook := func(_ context.Context, e Event) {
		if e.Kind == EventLoss {
			program.Lock()
			defer program.Unlock()
			losses <- struct{}{}
		}
	}
	c := loneCaller(t, newTCPServer(t).addr(), OnEvent(hook))
	other, err := c.Acquire(bg, "other")
	check(t, err)
	for range count {
		_, err = c.Acquire(bg, "k", MaxHold(20*time.Millisecond))
		check(t, err)
	}
	soon(t, "the caller", func() {
		for len(losses) < count {
			program.Lock()
			other.Expires()
			program.Unlock()
		}
	})
}

func TestNoCallWaitsForTheHookOfAnotherLock(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", newNode().handle)
		c := w.client("n0:5625", OnEvent(func(_ context.Context, e Event) {
			if e.Kind == EventHold {
				time.Sleep(500 * time.Millisecond)
			}
		}))
		w.must(c, "k")
		time.AfterFunc(100*time.Millisecond, func() { _ = c.Close() })
		_, err := c.Acquire(bg, "k")
		wantErr(t, err, ErrClosed, MayHaveHappened)
		w.wantMs("the end of the call", 100)
		time.Sleep(time.Second)
	})
}
