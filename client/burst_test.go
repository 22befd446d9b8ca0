package client

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A burst has more requests than the connections can take at once (SPEC.md 13.16).
const burst = 1200

// crowd is a server that answers after 10 ms, and never grants the key "busy".
type crowd struct {
	*server
	c     *Client
	locks []*Lock
	most  atomic.Int32 // unanswered requests on one connection
}

// newCrowd returns a client that holds a burst of locks, and whose connections are full of waiting acquires.
func newCrowd(w *world, opts ...AcquireOption) *crowd {
	x := &crowd{locks: make([]*Lock, burst)}
	x.server = w.server("n0:5625", obliging)
	x.c = w.client("n0:5625", Logger(slog.New(slog.DiscardHandler)))
	for i := range x.locks {
		x.locks[i] = w.must(x.c, fmt.Sprint("k", i), opts...)
	}
	x.script(x.serve())
	for i := range 2 * acquiresTop {
		go func() { _, _ = x.c.Acquire(bg, fmt.Sprint("busy", i)) }()
	}
	time.Sleep(time.Millisecond)
	return x
}

func (x *crowd) serve() func(c *sconn, r request4) {
	var mu sync.Mutex
	unanswered := map[*sconn]int32{}
	return func(c *sconn, r request4) {
		mu.Lock()
		defer mu.Unlock()
		unanswered[c]++
		x.most.Store(max(x.most.Load(), unanswered[c]))
		if r.op == opA {
			return
		}
		time.AfterFunc(10*time.Millisecond, func() {
			mu.Lock()
			defer mu.Unlock()
			unanswered[c]--
			obliging(c, r)
		})
	}
}

// each calls f for all locks at once, and returns how long that took.
func (x *crowd) each(f func(l *Lock) error) time.Duration {
	began := time.Now()
	var callers sync.WaitGroup
	var failed sync.Once
	for _, l := range x.locks {
		callers.Go(func() {
			err := f(l)
			if err != nil {
				failed.Do(func() { x.w.t.Error(err) })
			}
		})
	}
	callers.Wait()
	return time.Since(began)
}

func TestABurstGoesOutAsFastAsTheServerAnswers(t *testing.T) {
	for name, call := range map[string]func(l *Lock) error{
		"keeps":    func(l *Lock) error { return l.Keep(bg, time.Minute) },
		"releases": func(l *Lock) error { return l.Release(bg) },
	} {
		virtual(t, func(w *world) {
			x := newCrowd(w)
			took := x.each(call)
			// Two connections have 100 places each, so it takes 6 round trips.
			if took > 70*time.Millisecond || x.most.Load() > 1000 {
				t.Errorf("%s took %v, with up to %d requests on one connection", name, took, x.most.Load())
			}
		})
	}
}

func TestABurstOfRenewalsSurvivesTheLossOfItsConnections(t *testing.T) {
	for name, fault := range map[string]func(x *crowd){
		"reset": func(x *crowd) { x.cut() },
		"silent": func(x *crowd) {
			x.mu.Lock()
			defer x.mu.Unlock()
			x.conns[0].BlackHole(true)
			x.conns[1].BlackHole(true)
		},
	} {
		virtual(t, func(w *world) {
			x := newCrowd(w, Renewed(), Lease(9*time.Second))
			time.Sleep(3 * time.Second)
			fault(x)
			time.Sleep(7 * time.Second)
			x.each(func(l *Lock) error {
				if l.Context().Err() != nil {
					return fmt.Errorf("%s: %w", name, context.Cause(l.Context()))
				}
				return nil
			})
		})
	}
}

func TestABurstThatIsRedirectedKeepsToTheLimitOfAConnection(t *testing.T) {
	virtual(t, func(w *world) {
		x := newCrowd(w)
		w.server("n1:5625", x.serve())
		x.script(redirecting("n1:5625"))
		x.each(func(l *Lock) error { return l.Keep(bg, time.Minute) })
		x.each(func(l *Lock) error { return l.Release(bg) })
		if x.most.Load() > 1000 {
			t.Errorf("%d requests were on one connection", x.most.Load())
		}
	})
}
