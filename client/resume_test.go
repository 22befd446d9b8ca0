package client

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestClaimKeys(t *testing.T) {
	for _, v := range vectors[struct {
		Key, Claim string
		Token      uint64 `json:",string"`
	}](t, "../protocol/testdata/vectors/claims.json") {
		got := claimKey(v.Key, v.Token)
		if got != v.Claim {
			t.Errorf("%q with the token %d: %q", v.Key, v.Token, got)
		}
	}
	got := claimKey(strings.Repeat("\x80", 255), 7)
	if got != "#resumed-7" {
		t.Errorf("for a key that is not UTF-8: %q", got)
	}
}

// passing is a detached lock of the key k, on its way to workers.
type passing struct {
	*world
	node   *node
	server *server
	token  uint64
}

func (w *world) passOn() *passing {
	p := &passing{world: w, node: newNode()}
	p.server = w.nodeServer("n0:5625", p.node)
	_, p.token = w.must(w.client("n0:5625"), "k", Lease(time.Hour)).Detach()
	return p
}

func (p *passing) resume(opts ...Option) (*Lock, error) {
	return p.client("n0:5625", opts...).Resume(bg, "k", p.token, Lease(30*time.Second))
}

func (p *passing) mustResume(opts ...Option) *Lock {
	p.t.Helper()
	l, err := p.resume(opts...)
	if err != nil {
		p.t.Fatal(err)
	}
	return l
}

// except lets another function handle the requests with an op for a key.
func (p *passing) except(op byte, key string, handle func(*sconn, request4)) {
	p.server.script(func(c *sconn, r request4) {
		if byte(r.op) == op && r.key == key {
			handle(c, r)
			return
		}
		p.node.handle(c, r)
	})
}

func (p *passing) claimKey() string { return claimKey("k", p.token) }

func (p *passing) sent(ops, key string) []line {
	synctest.Wait()
	return slices.DeleteFunc(p.server.seen(ops), func(l line) bool { return strings.Fields(l.text)[1] != key })
}

func (p *passing) wantHeld(want int) {
	p.t.Helper()
	synctest.Wait()
	held, _ := p.node.left()
	if held != want {
		p.t.Errorf("%d keys are held at %d ms; want %d", held, p.ms(), want)
	}
}

func notHeld(c *sconn, r request4) { c.send("E %v %s not-held", r.op, r.key) }

func TestOnlyOneCallerResumes(t *testing.T) {
	virtual(t, func(w *world) {
		p := w.passOn()
		var events []Event
		l := p.mustResume(OnEvent(func(_ context.Context, e Event) { events = append(events, e) }))
		time.Sleep(5*time.Minute + time.Second)
		keeps := len(p.sent("K", "k"))
		for _, c := range []*Client{w.client("n0:5625"), l.c} {
			_, err := c.Resume(bg, "k", p.token)
			wantErr(t, err, ErrAlreadyResumed, DidNotHappen)
			wantErr(t, err, ErrNotHeld, DidNotHappen)
			if !strings.HasPrefix(err.Error(), `stile: resume "k": already resumed`) {
				t.Error(err)
			}
		}
		w.wantMs("both were refused", 303_000)
		if len(p.sent("KR", "k")) != keeps {
			t.Errorf("a refused call has sent something: %v", p.sent("KR", "k")[keeps:])
		}
		check(t, l.Release(bg))
		p.wantHeld(0)
		if len(events) != 1 || events[0].Key != "k" {
			t.Errorf("the events are %+v", events)
		}
		_, err := p.resume()
		if !errors.Is(err, ErrNotHeld) || errors.Is(err, ErrAlreadyResumed) {
			t.Errorf("after the release: %v", err)
		}
		p.wantHeld(0)
	})
}

func TestResumedLockIsPassedOn(t *testing.T) {
	for cause, leave := range map[error]func(*Lock){
		ErrDetached: func(l *Lock) { l.Detach() },
		ErrClosed:   func(l *Lock) { _ = l.c.Close() },
	} {
		virtual(t, func(w *world) {
			p := w.passOn()
			first := p.mustResume()
			// The first copy of the claim's release is refused, as in a failover.
			var refused atomic.Bool
			p.except('R', p.claimKey(), func(c *sconn, r request4) {
				if refused.Swap(true) {
					p.node.handle(c, r)
					return
				}
				refusing(c, r)
			})
			leave(first)
			check(t, first.c.Close())
			p.wantHeld(1)
			p.mustResume()
			_ = first.Release(bg)
			p.wantHeld(2)
			wantErr(t, context.Cause(first.Context()), cause, MayHaveHappened)
		})
	}
}

func TestClaimOutlastsAnUnansweredRelease(t *testing.T) {
	virtual(t, func(w *world) {
		p := w.passOn()
		l := p.mustResume()
		p.except('R', "k", refusing)
		wantErr(t, l.Release(bg), ErrUndelivered, MayHaveHappened)
		_, err := p.resume()
		wantErr(t, err, ErrAlreadyResumed, DidNotHappen)
		p.server.script(p.node.handle)
		time.Sleep(4 * time.Second) // the release is still owed
		p.wantHeld(0)
	})
}

func TestKeepGivesTheClaimItsLease(t *testing.T) {
	for _, lease := range []time.Duration{3 * time.Second, 10 * time.Minute} {
		virtual(t, func(w *world) {
			p := w.passOn()
			l := p.mustResume()
			check(t, l.Keep(bg, lease))
			if time.Until(l.Expires()) != lease*99/100 {
				t.Errorf("%v are left of %v", time.Until(l.Expires()), lease)
			}
			time.Sleep(time.Hour)
			check(t, context.Cause(l.Context()))
			for _, k := range p.sent("K", p.claimKey()) {
				if !strings.HasSuffix(k.text, " "+leaseText(lease)) {
					t.Fatalf("after a Keep of %v: %v", lease, k)
				}
			}
		})
	}
}

func TestLossOfTheClaimLosesTheLock(t *testing.T) {
	for ms, handle := range map[int64]func(*sconn, request4){10_000: notHeld, 29_700: refusing} {
		virtual(t, func(w *world) {
			p := w.passOn()
			l := p.mustResume()
			p.except('K', p.claimKey(), handle)
			time.Sleep(time.Duration(ms-1) * time.Millisecond)
			if l.Expires().After(w.start.Add(30 * time.Second)) {
				t.Errorf("the lock outlasts its claim, until %v", l.Expires())
			}
			<-l.Context().Done()
			w.wantMs("the lock was lost", ms)
			wantErr(t, context.Cause(l.Context()), ErrLeaseLost, MayHaveHappened)
			before := len(p.sent("KR", "k"))
			wantErr(t, l.Keep(bg, 0), ErrLeaseLost, DidNotHappen)
			wantErr(t, l.Release(bg), ErrLeaseLost, DidNotHappen)
			time.Sleep(time.Minute)
			if len(p.sent("KR", "k")) != before {
				t.Errorf("without the claim: %v", p.sent("KR", "k")[before:])
			}
		})
	}
}

func TestLossOfTheLockLeavesTheClaimToItsLease(t *testing.T) {
	virtual(t, func(w *world) {
		p := w.passOn()
		l := p.mustResume()
		p.except('K', "k", refusing)
		<-l.Context().Done()
		l.Detach()
		time.Sleep(time.Minute)
		p.wantHeld(0)
		if len(p.sent("R", p.claimKey())) > 0 {
			t.Error("the claim was released while the work may go on")
		}
	})
}

// The late answer must not be followed by a release.
func TestCancelledResumeLeavesTheLockToTheNext(t *testing.T) {
	virtual(t, func(w *world) {
		p := w.passOn()
		p.except('K', "k", func(c *sconn, r request4) { time.AfterFunc(500*time.Millisecond, func() { p.node.handle(c, r) }) })
		ctx, cancel := context.WithTimeout(bg, 100*time.Millisecond)
		defer cancel()
		_, err := w.client("n0:5625").Resume(ctx, "k", p.token)
		wantErr(t, err, context.DeadlineExceeded, MayHaveHappened)
		l := p.mustResume()
		time.Sleep(time.Minute)
		check(t, context.Cause(l.Context()))
	})
}

func TestResumeAsksForFiveSeconds(t *testing.T) {
	for name, fail := range map[string]func(*server){"no server": (*server).stop, "no active node": func(s *server) { s.script(refusing) }} {
		virtual(t, func(w *world) {
			p := w.passOn()
			synctest.Wait()
			fail(p.server)
			_, err := p.resume()
			wantErr(t, err, ErrUndelivered, DidNotHappen)
			if w.ms() < 5000 || w.ms() > 6200 {
				t.Errorf("%s: it ended at %d ms", name, w.ms())
			}
			p.server.stop()
			time.AfterFunc(3*time.Second, func() { w.nodeServer("n0:5625", p.node) })
			p.mustResume()
		})
	}
}

// A worker in the same process may be quicker than the Detach.
func TestResumeDetachesTheClientsOwnLock(t *testing.T) {
	virtual(t, func(w *world) {
		w.nodeServer("n0:5625", newNode())
		c := w.client("n0:5625")
		first := w.must(c, "k")
		l, err := c.Resume(bg, "k", first.Token())
		check(t, err)
		first.Detach()
		check(t, first.Release(bg))
		time.Sleep(time.Minute)
		check(t, context.Cause(l.Context()))
		check(t, l.Release(bg))
	})
}

func TestReleaseOfALostLockSparesTheResumedOne(t *testing.T) {
	virtual(t, func(w *world) {
		w.nodeServer("n0:5625", newNode())
		c := w.client("n0:5625", Logger(slog.New(slog.DiscardHandler)))
		lost := w.must(c, "k", Lease(time.Hour), MaxHold(time.Second))
		<-lost.Context().Done()
		resumed, err := c.Resume(bg, "k", lost.Token())
		check(t, err)
		err = lost.Release(bg)
		if !errors.Is(err, ErrLeaseLost) {
			t.Errorf("the release of the lost lock returned %v", err)
		}
		time.Sleep(time.Minute)
		check(t, context.Cause(resumed.Context()))
		check(t, resumed.Release(bg))
	})
}

// Workers pass one lock on and on while connections are cut. Never do two of them have it.
func TestResumeUnderFaults(t *testing.T) {
	virtual(t, func(w *world) {
		p := w.passOn()
		var holder atomic.Pointer[Lock]
		var turns atomic.Int64
		var workers sync.WaitGroup
		for range 4 {
			c := w.client("n0:5625", Logger(slog.New(slog.DiscardHandler)))
			workers.Go(func() {
				for w.ms() < 60_000 {
					l, err := c.Resume(bg, "k", p.token, Lease(time.Hour))
					if err != nil {
						continue
					}
					turns.Add(1)
					if holder.Swap(l) != nil {
						t.Error("two workers have the lock")
					}
					time.Sleep(700 * time.Millisecond)
					holder.Store(nil)
					l.Detach()
				}
			})
		}
		for w.ms() < 60_000 {
			time.Sleep(350 * time.Millisecond)
			p.server.cut()
		}
		workers.Wait()
		time.Sleep(10 * time.Second)
		p.wantHeld(1)
		if turns.Load() < 10 {
			t.Errorf("only %d turns", turns.Load())
		}
	})
}

func TestResumeObeysALongerRetryFor(t *testing.T) {
	for _, test := range []struct {
		retryFor, outage time.Duration
		says             string // "" for a success
		ms               int64
	}{
		{30 * time.Second, 9 * time.Second, "", 9000},
		{30 * time.Second, time.Minute, "not confirmed by any server within 30 seconds", 30_000},
		{7500 * time.Millisecond, time.Minute, "not confirmed by any server within 7.5 seconds", 7500},
		{time.Second, time.Minute, "not confirmed by any server within 5 seconds", 5000},
	} {
		virtual(t, func(w *world) {
			s := w.nodeServer("n0:5625", newNode(), values)
			c := w.client("n0:5625", RetryFor(test.retryFor))
			key, token := w.must(c, "k").Detach()
			s.stop()
			defer time.AfterFunc(test.outage, s.listen).Stop()
			_, err := c.Resume(bg, key, token)
			e, failed := errors.AsType[*Error](err)
			isRight := err == nil && test.says == "" || failed && e.Err == ErrUndelivered && test.says != "" && strings.Contains(e.Error(), test.says)
			if !isRight || w.ms() < test.ms || w.ms() > test.ms+1000 {
				t.Errorf("%+v: %v, after %d ms", test, err, w.ms())
			}
		})
	}
}
