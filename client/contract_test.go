package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// These tests play the orders of messages that the model of the contract has found (SPEC.md 13.30).

// heldLine is a request whose answer the test sends.
type heldLine struct {
	*sconn
	request4
}

// manual returns a script that passes the requests with these ops to the test, and confirms all others.
func manual(ops string) (func(*sconn, request4), chan heldLine) {
	lines := make(chan heldLine, 100)
	return func(c *sconn, r request4) {
		if strings.ContainsRune(ops, rune(r.op)) {
			lines <- heldLine{c, r}
			return
		}
		obliging(c, r)
	}, lines
}

func (h heldLine) confirm() {
	obliging(h.sconn, h.request4)
	synctest.Wait()
}

func wantLeft(t *testing.T, l *Lock, want time.Duration) {
	t.Helper()
	got := time.Until(l.Expires())
	if got != want {
		t.Errorf("%v are left; want %v", got, want)
	}
}

func TestAnswerToAnEarlierKeepSetsNoCount(t *testing.T) {
	virtual(t, func(w *world) {
		script, keeps := manual("K")
		a := w.server("n0:5625", script, mutePing)
		w.server("n1:5625", obliging)
		c := w.client("n0:5625,n1:5625")
		synctest.Wait()
		l := w.must(c, "k", Lease(time.Minute))
		if len(a.seen("A")) != 1 {
			t.Fatal("the first server has not granted the lock")
		}
		check(t, l.Keep(bg, time.Minute)) // by its second copy
		check(t, l.Keep(bg, 3*time.Second))
		(<-keeps).confirm()
		wantLeft(t, l, 2970*time.Millisecond)
		if l.Lease() != 3*time.Second {
			t.Errorf("the lease is %v", l.Lease())
		}
	})
}

func TestUnansweredFirstKeepCapsTheCount(t *testing.T) {
	virtual(t, func(w *world) {
		var acquires, keeps atomic.Int64
		w.server("n0:5625", func(c *sconn, r request4) {
			switch {
			case r.op == opA && acquires.Add(1) == 1:
				c.send("A k 5 0")
			case r.op == opA:
				c.send("A k 5 2")
			case r.op == opK && keeps.Add(1) == 1:
				c.Reset()
			default:
				obliging(c, r)
			}
		})
		l := w.must(w.client("n0:5625"), "k", Lease(2*time.Second))
		check(t, l.Keep(bg, time.Minute))
		wantLeft(t, l, 1980*time.Millisecond)
	})
}

func TestUnansweredKeepForTheDefaultCapsTheCount(t *testing.T) {
	virtual(t, func(w *world) {
		var keeps atomic.Int64
		w.server("n0:5625", func(c *sconn, r request4) {
			if r.op == opK && keeps.Add(1) == 1 {
				c.Reset()
				return
			}
			obliging(c, r)
		})
		l, err := w.client("n0:5625").Resume(bg, "k", 5)
		check(t, err)
		check(t, l.Keep(bg, time.Hour))
		wantLeft(t, l, 29700*time.Millisecond)
	})
}

func TestTimeoutAfterALostRequest(t *testing.T) {
	for wait, want := range map[time.Duration]struct {
		outcome Outcome
		cancels int
	}{time.Second: {MayHaveHappened, 1}, -1: {DidNotHappen, 0}} {
		virtual(t, func(w *world) {
			var acquires atomic.Int64
			s := w.server("n0:5625", func(c *sconn, r request4) {
				switch {
				case r.op != opA:
					obliging(c, r)
				case acquires.Add(1) == 1:
					c.Reset()
				default:
					c.send("T k")
				}
			})
			c := w.client("n0:5625")
			synctest.Wait()
			_, err := c.Acquire(bg, "k", Wait(wait))
			wantErr(t, err, ErrTimeout, want.outcome)
			if !errors.Is(err, ErrBusy) {
				t.Errorf("the key does not count as busy: %v", err)
			}
			synctest.Wait()
			nonce := strings.Fields(s.seen("A")[0].text)[4]
			cancels := s.seen("C")
			if len(cancels) != want.cancels || (want.cancels > 0 && cancels[0].text != "C k "+nonce) {
				t.Errorf("wait %v: the cancels are %v", wait, cancels)
			}
		})
	}
}

// Two silent servers grant the token 6 while the call confirms the token 5.
func TestReleasedGrantIsNotHandedOut(t *testing.T) {
	virtual(t, func(w *world) {
		script, lines := manual("AK")
		servers := []*server{w.server("n0:5625", script, mutePing), w.server("n1:5625", script, mutePing), w.server("n2:5625", script)}
		c := w.client("n0:5625,n1:5625,n2:5625")
		synctest.Wait()
		got := make(chan uint64, 1)
		go func() { got <- w.must(c, "k", Lease(30*time.Second)).Token() }()
		first := <-lines
		second := <-lines
		third := <-lines
		third.send("A k 5 0")
		confirming := <-lines
		first.send("A k 6 30")
		synctest.Wait()
		confirming.Reset()
		again := <-lines
		second.send("A k 6 30")
		synctest.Wait()
		again.send("A k 7 30")
		token := <-got
		if token != 7 {
			t.Errorf("the token %d was handed out", token)
		}
		if diff := cmp.Diff([]string{"R k 6"}, texts(servers[0].seen("R"))); diff != "" {
			t.Error(diff)
		}
	})
}

func TestCheckAsksWhoHoldsTheKey(t *testing.T) {
	const unchanged = 56400 * time.Millisecond
	for answer, left := range map[string]time.Duration{
		"W k 50 100 1":   unchanged,
		"W k 50 10 1":    9900 * time.Millisecond,
		"W k 49 10 2":    unchanged,
		"W k 49 10 1":    0,
		"W k 51 10 2":    0,
		"E W k not-held": 0,
	} {
		t.Run(answer, func(t *testing.T) {
			virtual(t, func(w *world) {
				s := w.server("n0:5625", func(c *sconn, r request4) {
					if r.op == opA {
						c.send("A k 50 60")
						return
					}
					c.send("%s", answer)
				}, values)
				l := w.must(w.client("n0:5625"), "k", Lease(time.Minute))
				held := l.Context()
				synctest.Wait()
				s.cut()
				time.Sleep(3 * time.Second)
				synctest.Wait()
				if diff := cmp.Diff([]string{"W k"}, texts(s.seen("KWR"))); diff != "" {
					t.Error(diff)
				}
				lost := errors.Is(context.Cause(held), ErrLeaseLost)
				if lost != (left == 0) {
					t.Errorf("lost: %v", lost)
				}
				if !lost {
					wantLeft(t, l, left)
				}
			})
		})
	}
}

func TestCheckFallsBackOnAKeep(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:5625", func(c *sconn, r request4) {
			if r.op == opW {
				c.send("E W k unknown-op")
				return
			}
			obliging(c, r)
		}, values)
		held := w.must(w.client("n0:5625"), "k").Context()
		synctest.Wait()
		s.cut()
		time.Sleep(4 * time.Second)
		if len(s.seen("K")) != 1 || held.Err() != nil {
			t.Errorf("the server has read %v, and the lock's error is %v", s.seen("KW"), held.Err())
		}
	})
}

func TestDetachOfALostLockSendsNothing(t *testing.T) {
	virtual(t, func(w *world) {
		script, keeps := manual("K")
		s := w.server("n0:5625", script)
		err := w.client("n0:5625").Do(bg, "k", func(ctx context.Context, l *Lock) error {
			<-ctx.Done()
			l.Detach()
			(<-keeps).confirm()
			return nil
		})
		wantErr(t, err, ErrLeaseLost, DidNotHappen)
		time.Sleep(time.Minute)
		if len(s.seen("R")) > 0 {
			t.Errorf("after the detach: %v", s.seen("R"))
		}
	})
}

// resumed returns a resumed lock with the token 5, and the line that makes its claim a record.
func resumed(w *world, script func(*sconn, request4)) (s *server, l *Lock, record string) {
	s = w.server("n0:5625", script, values)
	l, err := w.client("n0:5625").Resume(bg, "k", 5, Lease(30*time.Second))
	check(w.t, err)
	return s, l, fmt.Sprintf("F k#resumed-5 %d 60 =released", lastToken())
}

func recorded(c *sconn, r request4) { c.send("F %s %d 60", r.key, r.token) }

func TestReleaseOfAResumedLock(t *testing.T) {
	for name, test := range map[string]struct {
		answers  []func(*sconn, request4) // to the copies of F
		released bool
	}{
		"recorded":       {[]func(*sconn, request4){recorded}, true},
		"sent again":     {[]func(*sconn, request4){resetting, refusing, recorded}, true},
		"no values":      {[]func(*sconn, request4){func(c *sconn, r request4) { c.send("E F %s unknown-op", r.key) }}, true},
		"claim has gone": {[]func(*sconn, request4){notHeld}, false},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(w *world) {
				script, records := manual("F")
				s, l, record := resumed(w, script)
				result := make(chan error, 1)
				go func() { result <- l.Release(bg) }()
				var want []string
				for _, answer := range test.answers {
					h := <-records
					want = append(want, record)
					answer(h.sconn, h.request4)
				}
				if test.released {
					check(t, <-result)
					want = append(want, "R k 5")
				} else {
					wantErr(t, <-result, ErrLeaseLost, DidNotHappen)
				}
				synctest.Wait()
				want = append(want, fmt.Sprintf("R k#resumed-5 %d", lastToken()))
				if diff := cmp.Diff(want, texts(s.seen("FR"))); diff != "" {
					t.Error(diff)
				}
			})
		})
	}
}

// A lost copy of the F can't have released the lock, so not-held to the only R means what it says.
func TestRecordIsNoCopyOfTheRelease(t *testing.T) {
	virtual(t, func(w *world) {
		script, lines := manual("FR")
		_, l, _ := resumed(w, script)
		go func() {
			(<-lines).Reset()
			h := <-lines
			recorded(h.sconn, h.request4)
			h = <-lines
			notHeld(h.sconn, h.request4)
		}()
		wantErr(t, l.Release(bg), ErrNotHeld, DidNotHappen)
	})
}

func TestNoReleaseAfterALateRecord(t *testing.T) {
	virtual(t, func(w *world) {
		script, records := manual("F")
		s, l, _ := resumed(w, script)
		wantErr(t, l.Release(bg), ErrUndelivered, MayHaveHappened)
		time.Sleep(30 * time.Second)
		for len(records) > 0 {
			h := <-records
			recorded(h.sconn, h.request4)
		}
		synctest.Wait()
		if len(s.seen("R")) > 0 {
			t.Errorf("after the end of the claim: %v", s.seen("R"))
		}
	})
}

func TestCloseFinishesTheReleaseOfAResumedLock(t *testing.T) {
	virtual(t, func(w *world) {
		s, l, _ := resumed(w, func(c *sconn, r request4) {
			if r.op == opF {
				time.AfterFunc(100*time.Millisecond, func() { recorded(c, r) })
				return
			}
			obliging(c, r)
		})
		ended, cancel := context.WithCancel(bg)
		cancel()
		wantErr(t, l.Release(ended), context.Canceled, MayHaveHappened)
		check(t, l.c.Close())
		if len(s.seen("R")) != 2 {
			t.Errorf("the releases are %v; want those of the lock and the claim", s.seen("R"))
		}
	})
}

// The R goes out after the answer to the F, so the try is ahead of it even on the same connection.
func TestTryAfterTheReleaseOfAResumedLock(t *testing.T) {
	virtual(t, func(w *world) {
		var released atomic.Bool
		_, l, _ := resumed(w, func(c *sconn, r request4) {
			switch {
			case r.op == opF:
				time.AfterFunc(100*time.Millisecond, func() { recorded(c, r) })
			case r.op == opA && r.key == "k" && !released.Load():
				c.send("T k")
			case r.op == opR && r.key == "k":
				released.Store(true)
				obliging(c, r)
			default:
				obliging(c, r)
			}
		})
		ended, cancel := context.WithCancel(bg)
		cancel()
		wantErr(t, l.Release(ended), context.Canceled, MayHaveHappened)
		_, err := l.c.TryAcquire(bg, "k")
		check(t, err)
	})
}

// The record of a machine whose clock is 4 s ahead ends 4 s before the period, and the waiter gets the key.
func TestOnceComputesItsPeriodAnew(t *testing.T) {
	virtual(t, func(w *world) {
		w.nodeServer("n0:5625", newNode(), values)
		c := w.client("n0:5625")
		w.must(c, "k", Lease(56*time.Second))
		time.Sleep(53 * time.Second)
		first, err := c.RunOnce(bg, "k", Minutes(1, time.UTC), noWork)
		check(t, err)
		w.wantMs("the job ran", 56_000)
		second, err := c.RunOnce(bg, "k", Minutes(1, time.UTC), noWork)
		check(t, err)
		if !first.Ran || !second.Skipped || !second.Until.Equal(w.start.Add(2*time.Minute)) {
			t.Errorf("the results are %+v and %+v", first, second)
		}
	})
}
