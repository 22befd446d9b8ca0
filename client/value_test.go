package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"github.com/stile-lock/stile/protocol"
)

func TestValueAndHolder(t *testing.T) {
	virtual(t, func(w *world) {
		w.nodeServer("n0:5625", newNode(), values)
		w.server("n1:5625", redirecting("n0:5625"), values)
		c := w.client("n1:5625")
		for _, value := range []string{"", "=", "a b\n\x00\xff", strings.Repeat("~", 255)} {
			l := w.must(c, "k", Value(value), Shared())
			if h, err := c.Holder(bg, "k"); err != nil || *h != (Holder{Token: l.Token(), Value: value, Left: 30 * time.Second, Holders: 1}) {
				t.Errorf("%q: %+v, %v", value, h, err)
			}
			check(t, l.Release(bg))
		}
		if h, err := c.Holder(bg, "k"); h != nil || err != nil {
			t.Errorf("a free key: %+v, %v", h, err)
		}
		_, err := c.Acquire(bg, "k", Value(strings.Repeat("v", 256)))
		wantErr(t, err, ErrInvalid, DidNotHappen)
	})
}

func TestLackOfValuesIsFinal(t *testing.T) {
	refuse := func(c *sconn, r request4) {
		if r.op == protocol.OpAcquire {
			c.send("E A %s bad-request", r.key)
			return
		}
		c.send("E %s %s unknown-op", r.op, r.key)
	}
	for name, listing := range map[string]func(*server){"not listed": func(*server) {}, "listed and refused": values} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(w *world) {
				s := w.server("n0:5625", refuse, listing)
				c := w.client("n0:5625")
				time.Sleep(time.Minute)
				_, err := c.Acquire(bg, "k", Value("v"))
				wantErr(t, err, errors.ErrUnsupported, DidNotHappen)
				_, err = c.Holder(bg, "k")
				wantErr(t, err, errors.ErrUnsupported, DidNotHappen)
				wantErr(t, c.Lead(bg, "k", nil, Value("v")), errors.ErrUnsupported, DidNotHappen)
				for _, err = range c.Watch(bg, "k") {
					wantErr(t, err, errors.ErrUnsupported, DidNotHappen)
				}
				w.wantMs("all calls have failed", 60_000)
				if got := s.seen("H"); len(got) != 2 {
					t.Errorf("want one hello on each connection: %v", got)
				}
			})
		})
	}
}

func TestReplacedServerMayHaveValues(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.nodeServer("n0:5625", newNode())
		c := w.client("n0:5625")
		_, err := c.Acquire(bg, "k", Value("v"))
		wantErr(t, err, errors.ErrUnsupported, DidNotHappen)
		s.stop()
		w.nodeServer("n0:5625", newNode(), values)
		time.Sleep(time.Second)
		w.must(c, "k", Value("v"))
	})
}

func TestLeadAndWatchWaitForAnActiveNode(t *testing.T) {
	virtual(t, func(w *world) {
		d := newNode()
		s := w.nodeServer("n0:5625", d, values)
		s.script(func(c *sconn, r request4) { c.send("E %s %s no-active node 2 is missing", r.op, r.key) })
		var log strings.Builder
		c := w.client("n0:5625", Logger(slog.New(slog.NewTextHandler(&log, nil))))
		ctx, cancel := context.WithTimeout(bg, 605*time.Second)
		defer cancel()
		var calls sync.WaitGroup
		calls.Go(func() {
			_ = c.Lead(ctx, "k", func(ctx context.Context, _ *Lock) error { <-ctx.Done(); return nil }, Value("here"))
		})
		var leader string
		calls.Go(func() {
			for h, err := range c.Watch(ctx, "k") {
				if err == nil && h != nil {
					leader = h.Value
				}
			}
		})
		time.Sleep(10 * time.Minute)
		s.script(d.handle)
		calls.Wait()
		check(t, c.Close())
		if leader != "here" {
			t.Errorf("the watch has seen the leader %q", leader)
		}
		if !strings.Contains(log.String(), "node 2 is missing") {
			t.Errorf("the server's reason is not in the log:\n%s", &log)
		}
	})
}

func TestWatch(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.nodeServer("n0:5625", newNode(), values)
		c := w.client("n0:5625")
		var seen []string
		var ended sync.WaitGroup
		ended.Go(func() {
			for h, err := range c.Watch(bg, "k") {
				if errors.Is(err, ErrClosed) {
					seen = append(seen, "closed")
				} else if h == nil {
					seen = append(seen, fmt.Sprint("nobody ", err))
				} else {
					seen = append(seen, fmt.Sprint(h.Value, " at ", w.ms()/1000))
				}
			}
		})
		time.Sleep(time.Second)
		w.must(c, "k", Value("one"), Lease(time.Hour))
		time.Sleep(time.Second)
		s.stop()
		time.Sleep(10 * time.Minute)
		s.listen()
		w.must(c, "k", Value("two"))
		synctest.Wait()
		check(t, c.Close())
		ended.Wait()
		if got := strings.Join(seen, ", "); got != "nobody <nil>, one at 1, two at 3601, closed" {
			t.Error(got)
		}
	})
}

func TestWatchAtASilentOrLockedServer(t *testing.T) {
	virtual(t, func(w *world) {
		c, _, _ := w.firstIsSilent("n0:5625,n1:5625", newNode().handle, values)
		_, err := c.Holder(bg, "k")
		check(t, err)
		w.wantMs("the other server answered", 1200)

		w.server("n2:5625", silent, func(s *server) {
			s.hello = func(c *sconn, _ string) bool { c.send("E H 1 unauthorized"); return true }
		})
		for _, err := range w.client("n2:5625").Watch(bg, "k") {
			wantErr(t, err, ErrNoConnection, DidNotHappen)
		}
	})
}

func TestSeveralKeys(t *testing.T) {
	virtual(t, func(w *world) {
		d := newNode()
		s := w.nodeServer("n0:5625", d)
		c := w.client("n0:5625")
		for _, keys := range [][]string{nil, {"a", "b c"}} {
			if _, err := c.AcquireAll(bg, keys); err == nil || len(s.seen("A")) > 0 {
				t.Errorf("%q: %v, %v", keys, err, s.seen("A"))
			}
		}
		var all sync.WaitGroup
		for _, keys := range [][]string{{"a", "b", "c", "a"}, {"c", "b", "a"}, {"b", "a"}} {
			all.Go(func() {
				check(t, c.DoAll(bg, keys, func(ctx context.Context, ls *Locks) error {
					if ls.Lock("a").Token() >= ls.Lock("b").Token() || ls.Lock("z") != nil {
						t.Error("the tokens are not those of the keys")
					}
					time.Sleep(time.Minute)
					return context.Cause(ctx)
				}))
			})
		}
		all.Wait()
		w.wantMs("all were done", 180_000)

		w.must(c, "b", Lease(4*time.Second))
		w.must(c, "c", Lease(time.Hour))
		_, err := c.AcquireAll(bg, []string{"c", "b", "a"}, Wait(10*time.Second), Lease(time.Second))
		wantErr(t, err, ErrTimeout, DidNotHappen)
		w.wantMs("the one wait ended", 190_000)
		if held, waiting := d.left(); held != 1 || waiting != 0 {
			t.Errorf("%d keys are held, %d wait", held, waiting)
		}

		time.AfterFunc(time.Second, func() { s.script(newNode().handle) })
		_, err = c.AcquireAll(bg, []string{"a", "c"}, Lease(6*time.Second))
		wantErr(t, err, ErrLeaseLost, MayHaveHappened)
		w.wantMs("the loss ended the call", 192_000)

		err = c.DoAll(bg, []string{"x", "y"}, func(ctx context.Context, ls *Locks) error {
			check(t, w.client("n0:5625").Release(bg, "y", ls.Lock("y").Token()))
			<-ctx.Done()
			return context.Cause(ctx)
		})
		wantErr(t, err, ErrLeaseLost, DidNotHappen)
	})
}

func TestDetach(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.nodeServer("n0:5625", newNode())
		c := w.client("n0:5625")
		var key string
		var token uint64
		check(t, c.Do(bg, "k", func(ctx context.Context, l *Lock) error {
			key, token = l.Detach()
			s.cut()
			time.Sleep(20 * time.Second)
			wantErr(t, l.Keep(bg, 0), ErrDetached, DidNotHappen)
			if context.Cause(ctx) != ErrDetached {
				t.Errorf("the cause is %v", context.Cause(ctx))
			}
			return nil
		}))
		if got := s.seen("KR"); len(got) > 0 {
			t.Errorf("after Detach: %v", got)
		}
		l, err := w.client("n0:5625").Resume(bg, key, token)
		check(t, err)
		check(t, l.Release(bg))
	})
}

// A silent server repeats the grant after the client has forgotten it.
func TestLateGrantOfADetachedLock(t *testing.T) {
	virtual(t, func(w *world) {
		c, a, b := pair(w, obliging)
		_, token := w.must(c, "k").Detach()
		a.last().send("A k %d 30", token)
		time.Sleep(time.Second)
		if got := append(a.seen("RC"), b.seen("RC")...); len(got) > 0 {
			t.Errorf("after Detach: %v", got)
		}
	})
}

func TestPeriods(t *testing.T) {
	for _, v := range vectors[struct {
		Now, Until  time.Time
		Zone, Every string
	}](t, "../protocol/testdata/vectors/periods.json") {
		zone, err := time.LoadLocation(v.Zone)
		check(t, err)
		if got := map[string]Period{"day": Day(zone), "week": Week(zone), "month": Month(zone)}[v.Every].End(v.Now); !got.Equal(v.Until) {
			t.Errorf("%+v: %v", v, got)
		}
	}
}

func FuzzRecord(f *testing.F) {
	f.Add("once until=2026-12-27T00:00:00.000Z at=2026-12-26T03:00:07.250Z by=backup@host:17 more=1")
	f.Fuzz(func(t *testing.T, value string) {
		if r, ok := parseRecord(value); ok && (!strings.Contains(value, r.By) || !strings.Contains(value, "until="+r.Until.Format("2006-01-02"))) {
			t.Errorf("%+v", r)
		}
	})
}

func nothing(context.Context, *Lock) error { return nil }

func TestOnceOnADayOf25Hours(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Madrid")
	check(t, err)
	virtual(t, func(w *world) {
		d := newNode()
		d.longest = 24 * time.Hour
		w.nodeServer("n0:5625", d, values)
		begins := time.Date(2000, 10, 29, 0, 0, 0, 0, zone)
		at := func(after time.Duration) OnceResult {
			time.Sleep(time.Until(begins.Add(after)))
			c := w.client("n0:5625", Name("me"))
			result, err := c.RunOnce(bg, "k", Day(zone), nothing)
			check(t, errors.Join(err, c.Close()))
			return result
		}
		first, late, next := at(0), at(24*time.Hour+50*time.Minute), at(25*time.Hour-time.Second)
		if !first.Ran || !next.Ran || late != (OnceResult{Skipped: true, By: "me", At: begins.UTC(), Until: begins.Add(25 * time.Hour).UTC()}) {
			t.Errorf("%+v, %+v, %+v", first, late, next)
		}
	})
}

// A node that only holds requests answers T, too.
func TestOnceWithoutAnActiveNodeIsNotBusy(t *testing.T) {
	for _, set := range [][]func(*server){nil, {values}} {
		virtual(t, func(w *world) {
			w.server("n0:5625", func(c *sconn, r request4) {
				if r.op == opA && r.wait > 0 && r.wait < 2*time.Second {
					time.AfterFunc(r.wait, func() { c.send("T %s", r.key) })
					return
				}
				time.AfterFunc(2*time.Second, func() { refusing(c, r) })
			}, set...)
			if result, err := w.client("n0:5625").RunOnce(bg, "k", Day(nil), nothing, Wait(time.Second)); err == nil || result != (OnceResult{}) {
				t.Errorf("%+v, %v", result, err)
			}
		})
	}
}

// The servers never forget, as in quorum mode. Outages extend the leases; requests are lost,
// lose their answers, and come again after the job is done.
func TestOnceUnderFaults(t *testing.T) {
	virtual(t, func(w *world) {
		const days = 2000
		d := newNode()
		d.longest = 24 * time.Hour
		s := w.nodeServer("n0:5625", d, values)
		var noActive atomic.Bool
		s.script(func(c *sconn, r request4) {
			if r.op != opW && r.op != opA && rand.IntN(3) == 0 {
				time.AfterFunc(rand.N(time.Minute)+time.Minute, func() { d.handle(c, r) })
			}
			switch fault := rand.IntN(40); {
			case noActive.Load():
				refusing(c, r)
			case fault == 0:
				c.Reset()
			case fault == 1:
				c.Reset()
				d.handle(c, r)
			default:
				d.handle(c, r)
			}
		})
		var runs [days]atomic.Int32
		for day := range days {
			// A call in the last seconds before midnight counts for this day.
			time.Sleep(time.Until(w.start.Add(time.Duration(day+1)*24*time.Hour - 4*time.Second)))
			var all sync.WaitGroup
			if outage := rand.N(4 * time.Second); day%4 == 0 {
				all.Go(func() {
					time.Sleep(rand.N(8 * time.Second))
					noActive.Store(true)
					d.extend(outage)
					time.Sleep(outage)
					noActive.Store(false)
					s.cut()
				})
			}
			for _, after := range []time.Duration{rand.N(6 * time.Second), rand.N(6 * time.Second), time.Hour} {
				all.Go(func() {
					time.Sleep(after)
					c := w.client("n0:5625", RetryFor(30*time.Second))
					result, err := c.RunOnce(bg, "k", Day(time.UTC), func(context.Context, *Lock) error {
						runs[day].Add(1)
						time.Sleep(time.Second)
						return nil
					}, Lease(15*time.Second))
					if err != nil || result.Skipped && runs[day].Load() == 0 || after == time.Hour && !result.Skipped {
						t.Errorf("day %d: %+v, %v", day, result, err)
					}
					check(t, c.Close())
				})
			}
			all.Wait()
			if runs[day].Load() != 1 {
				t.Fatalf("day %d: %d runs", day, runs[day].Load())
			}
			d.extend(rand.N(time.Hour))
			s.mu.Lock()
			s.conns, s.lines = slices.Delete(s.conns, 0, len(s.conns)), nil
			s.mu.Unlock()
		}
	})
}
