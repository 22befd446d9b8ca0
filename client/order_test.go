package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// queueUp makes n calls for the key k, one after the other. The function that it returns
// waits for them, and checks the order of their grants.
func (w *world) queueUp(c *Client, n int, option func(i int) AcquireOption) (granted func()) {
	tokens := make([]uint64, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			err := c.Do(bg, "k", func(_ context.Context, l *Lock) error { tokens[i] = l.Token(); return nil }, option(i))
			if err != nil {
				w.t.Errorf("call %d: %v", i, err)
			}
		})
		synctest.Wait()
	}
	return func() {
		w.t.Helper()
		if all.Wait(); !slices.IsSorted(tokens) {
			w.t.Errorf("the tokens of the calls, in their order: %v", tokens[:min(n, 40)])
		}
	}
}

// slowly delays the reading of every other connection, so that requests can overtake each other.
func slowly(handle func(*sconn, request4)) func(*sconn, request4) {
	return func(c *sconn, r request4) {
		time.Sleep(time.Duration(c.no%2) * 3 * time.Millisecond)
		handle(c, r)
	}
}

func TestCallsForOneKeyKeepTheirOrder(t *testing.T) {
	options := map[string]func(i int) AcquireOption{
		"alike":  func(int) AcquireOption { return Wait(0) },
		"waits":  func(i int) AcquireOption { return Wait(time.Duration(100-i*7%20) * time.Second) },
		"shares": func(i int) AcquireOption { return Share(1 + i%3) },
	}
	for name, option := range options {
		for _, addrs := range []string{"n0:5625", "n1:5625,n0:5625,n2:5625"} {
			for _, event := range []string{"nothing", "late start", "no active", "cut", "handoff"} {
				t.Run(name+" "+addrs+" "+event, func(t *testing.T) {
					virtual(t, func(w *world) {
						d := newNode()
						active := w.nodeServer("n0:5625", d)
						active.script(slowly(d.handle))
						next := w.server("n1:5625", redirecting("n0:5625"), func(s *server) { s.ended = d.drop })
						w.server("n2:5625", redirecting("n0:5625"))
						w.must(w.client("n0:5625"), "k", Lease(5*time.Second))
						switch event {
						case "late start":
							active.refuse()
							time.AfterFunc(time.Second, active.listen)
						case "no active":
							active.script(slowly(refusing))
							time.AfterFunc(time.Second, func() { active.script(slowly(d.handle)) })
						case "cut":
							time.AfterFunc(time.Second, active.cut)
						case "handoff":
							time.AfterFunc(time.Second, func() {
								next.script(slowly(d.handle))
								active.script(redirecting("n1:5625"))
								active.cut()
							})
						}
						c := w.client(addrs, RetryFor(10*time.Second))
						w.queueUp(c, 20, option)()
					})
				})
			}
		}
	}
}

func refusing(c *sconn, r request4) { c.send("E %v %s no-active", r.op, r.key) }

func TestOrderHoldsBeyondOneConnection(t *testing.T) {
	for _, set := range [][]func(*server){nil, {core}} {
		virtual(t, func(w *world) {
			d := newNode()
			w.nodeServer("n0:5625", d, set...).script(slowly(d.handle))
			c := w.client("n0:5625")
			w.must(c, "k", Lease(10*time.Second))
			w.queueUp(c, 2*acquiresTop+50, func(int) AcquireOption { return Wait(0) })()
		})
	}
}

func TestTryBesideALongWait(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.nodeServer("n0:5625", newNode())
		c := w.client("n0:5625")
		w.must(c, "k", Lease(time.Second))
		granted := w.queueUp(c, 3, func(int) AcquireOption { return Wait(0) })
		for range 5 {
			_, err := c.TryAcquire(bg, "k")
			if wantErr(t, err, ErrTimeout, DidNotHappen); timedOutUnserved(err) {
				t.Error(err)
			}
		}
		w.wantMs("the tries ended", 0)
		if got := s.seen("C"); len(got) != 1 {
			t.Errorf("want one barrier for all: %v", got)
		}
		granted()
	})
}

func TestQuickBarrierLeavesTheWholeWait(t *testing.T) {
	for takes, want := range map[time.Duration]string{5 * time.Millisecond: "A k 0.5 ", 150 * time.Millisecond: "A k 0.35 "} {
		virtual(t, func(w *world) {
			s := w.server("n0:5625", func(c *sconn, r request4) {
				if r.op == opC {
					time.Sleep(takes)
					obliging(c, r)
				}
			})
			c := w.client("n0:5625")
			go func() { _, _ = c.Acquire(bg, "k") }()
			synctest.Wait()
			_, err := c.Acquire(bg, "k", Wait(500*time.Millisecond))
			wantErr(t, err, ErrTimeout, MayHaveHappened)
			w.wantMs("the call ended", 700)
			if got := s.seen("A"); !strings.HasPrefix(got[1].text, want) {
				t.Errorf("%v; want %q", got, want)
			}
			time.Sleep(time.Second)
		})
	}
}

func TestNestedLocksUnderABurst(t *testing.T) {
	for _, addrs := range []string{"n0:5625", "n1:5625,n0:5625"} {
		virtual(t, func(w *world) {
			var open atomic.Int64
			d := newNode()
			s := w.server("n0:5625", d.handle, func(s *server) {
				s.accept, s.ended = func(*sconn) { open.Add(1) }, func(*sconn) { open.Add(-1) }
			})
			w.server("n1:5625", redirecting("n0:5625"))
			c := w.client(addrs)
			synctest.Wait()
			own := open.Load()
			var all sync.WaitGroup
			for i := range 4000 {
				from := i * 7 % 500
				to := (from + 1 + i*13%499) % 500
				all.Go(func() {
					first := w.must(c, fmt.Sprint(min(from, to)), Lease(time.Hour))
					time.Sleep(time.Millisecond)
					second := w.must(c, fmt.Sprint(max(from, to)))
					check(t, errors.Join(second.Release(bg), first.Release(bg)))
				})
			}
			all.Wait()
			if w.ms() > 5000 || s.live() > 7 {
				t.Errorf("it took %d ms and %d connections", w.ms(), s.live())
			}
			opened := s.live()
			time.Sleep(furtherKeep + 5*time.Second)
			if open.Load() != own || s.live() != opened {
				t.Errorf("%d connections are open, and %d were dialled again", open.Load(), s.live()-opened)
			}
		})
	}
}

func TestNoFurtherConnection(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:5625", silent, func(s *server) {
			s.hello = func(c *sconn, _ string) bool {
				if c.no > 1 {
					c.send("E ? ? limit")
				}
				return c.no > 1
			}
		})
		c := w.client("n0:5625,n1:5625")
		for i := range acquiresTop {
			go func() { _, _ = c.Acquire(bg, fmt.Sprint(i)) }()
		}
		synctest.Wait()
		_, err := c.Acquire(bg, "one-more")
		wantErr(t, err, ErrNoConnection, DidNotHappen)
		if !strings.Contains(err.Error(), "no further connection") || !strings.Contains(err.Error(), "limit") || w.ms() > 11_000 || s.live() > 50 {
			t.Errorf("after %d ms and %d dials: %v", w.ms(), s.live(), err)
		}
	})
}
