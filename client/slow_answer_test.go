package client

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"
)

const slowAnswer = 300 * time.Millisecond

func slow(s *server) { s.accept = func(c *sconn) { c.Delay(slowAnswer) } }

// skippingCalls report whether their work has run. They fail unless they have run it or found the key busy.
var skippingCalls = map[string]func(c *Client, opts ...AcquireOption) (bool, error){
	"RunIfFree": func(c *Client, opts ...AcquireOption) (bool, error) { return c.RunIfFree(bg, "k", noWork, opts...) },
	"RunOnce": func(c *Client, opts ...AcquireOption) (bool, error) {
		result, err := c.RunOnce(bg, "k", Every(time.Minute), noWork, opts...)
		if err == nil && result.Ran == result.Busy {
			err = fmt.Errorf("the result is %+v", result)
		}
		return result.Ran, err
	},
	"Acquire with AwaitAnswer": func(c *Client, opts ...AcquireOption) (bool, error) {
		_, err := c.Acquire(bg, "k", append(opts, AwaitAnswer(time.Second))...)
		return unlessBusy(err)
	},
	"AcquireAll with AwaitAnswer": func(c *Client, opts ...AcquireOption) (bool, error) {
		_, err := c.AcquireAll(bg, []string{"a", "k"}, append(opts, AwaitAnswer(time.Second))...)
		return unlessBusy(err)
	},
}

func unlessBusy(err error) (bool, error) {
	if errors.Is(err, ErrBusy) {
		return false, nil
	}
	return err == nil, err
}

// With a wait of 1 s or 2.2 s, the connection falls silent just before the T arrives (SPEC.md 13.3).
func TestASlowAnswerSkipsNoWork(t *testing.T) {
	const ms = time.Millisecond
	for name, call := range skippingCalls {
		for _, wait := range []time.Duration{-1, 50 * ms, 350 * ms, 1000 * ms, 2200 * ms, 5000 * ms} {
			for _, test := range []struct {
				share, holders int
				lease          time.Duration
			}{{1, 0, 0}, {1, 1, 0}, {2, 1, 0}, {2, 2, 0}, {1, 0, 500 * ms}} { // the short lease needs a keep first
				virtual(t, func(w *world) {
					d := newNode()
					w.nodeServer("far:1", d, values, slow)
					w.nodeServer("near:1", d, values)
					for range test.holders {
						w.must(w.client("near:1"), "k", Share(test.share))
					}
					ran, err := call(w.client("far:1"), Wait(wait), Share(test.share), Lease(test.lease))
					isTooShort := test.lease > 0 && errors.Is(err, ErrNotHeld) // for the record
					if ran != (test.holders < test.share) || err != nil && !isTooShort {
						t.Errorf("%s with a wait of %v, %+v: ran: %v, %v", name, wait, test, ran, err)
					}
				})
			}
		}
	}
}

func TestCallsOfOneClientGetAllFreeSharesInSpiteOfSlowAnswers(t *testing.T) {
	virtual(t, func(w *world) {
		w.nodeServer("far:1", newNode(), slow)
		c := w.client("far:1")
		var calls sync.WaitGroup
		for range 4 {
			calls.Go(func() {
				ran, err := c.RunIfFree(bg, "k", noWork, Share(4))
				if !ran || err != nil {
					t.Errorf("ran: %v, %v", ran, err)
				}
			})
		}
		calls.Wait()
	})
}

func TestAnOutageEndsACallThatAwaitsItsAnswer(t *testing.T) {
	for name, test := range map[string]struct {
		fault func(s *server)
		ms    int64
	}{
		"no active node":          {func(s *server) { s.script(refusing) }, 1000},
		"a node that hangs":       {func(s *server) { s.script(silent); s.mutePing = true }, 2000},
		"only pings are answered": {func(s *server) { s.script(silent) }, 10_000},
	} {
		virtual(t, func(w *world) {
			w.server("n0:1", obliging, test.fault)
			ran, err := w.client("n0:1").RunIfFree(bg, "k", noWork, Wait(time.Second))
			if ran || !timedOutUnserved(err) {
				t.Errorf("%s: ran: %v, %v", name, ran, err)
			}
			w.wantMs(name, test.ms)
		})
	}
}

func TestAwaitAnswerLimitsTheSearchAndNotTheAnswer(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:1", refusing)
		c := w.client("n0:1")
		_, err := c.TryAcquire(bg, "k", AwaitAnswer(3*time.Second))
		if !timedOutUnserved(err) {
			t.Errorf("the error is %v", err)
		}
		w.wantMs("it returned", 3000)
		s.script(func(c *sconn, r request4) { time.AfterFunc(5*time.Second, func() { obliging(c, r) }) })
		_, err = c.TryAcquire(bg, "k", AwaitAnswer(3*time.Second))
		check(t, err)
		_, err = c.TryAcquire(bg, "k", AwaitAnswer(3))
		wantErr(t, err, ErrInvalid, DidNotHappen)
	})
}

func TestAJobWithAShareGivesANodeItsRetryForOnlyOnce(t *testing.T) {
	for _, wait := range []time.Duration{-1, time.Second} {
		virtual(t, func(w *world) {
			w.server("n0:1", silent)
			_, err := w.client("n0:1").RunOnce(bg, "k", Every(time.Minute), noWork, Wait(wait), Share(2))
			if !timedOutUnserved(err) {
				t.Errorf("the error is %v", err)
			}
			w.wantMs("it returned", 10_000)
		})
	}
}

func TestAnOutageAfterTheLookEndsAJobWithinRetryFor(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:1", silent, values)
		s.script(func(c *sconn, r request4) {
			if r.op == opW {
				c.send("E W k not-held")
				return
			}
			s.stop()
		})
		_, err := w.client("n0:1", RetryFor(30*time.Second)).RunOnce(bg, "k", Every(time.Minute), noWork, Wait(-1))
		if !errors.Is(err, ErrNoConnection) || w.ms() > 30_000 {
			t.Errorf("%v, after %d ms", err, w.ms())
		}
	})
}

// A second nonce could meet the grant of the first, and take it for another holder.
func TestAwaitAnswerSearchesWithOneNonceBeyondRetryFor(t *testing.T) {
	virtual(t, func(w *world) {
		d := newNode()
		s := w.nodeServer("n0:1", d)
		c := w.client("n0:1", RetryFor(time.Second))
		s.script(func(c *sconn, r request4) {
			s.stop()
			d.handle(c, r)
		})
		time.AfterFunc(9*time.Second, func() {
			s.script(d.handle)
			s.listen()
		})
		_, err := c.TryAcquire(bg, "k", AwaitAnswer(20*time.Second))
		check(t, err)
	})
}

func TestSeveralKeysLookForNoServerAfterTheirWait(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:1", func(c *sconn, r request4) {
			switch {
			case r.op == opA && r.key == "a":
				time.AfterFunc(1100*time.Millisecond, func() { obliging(c, r) })
			case r.op == opA:
				refusing(c, r)
			default:
				obliging(c, r)
			}
		})
		time.AfterFunc(5*time.Second, func() { s.script(obliging) })
		_, err := w.client("n0:1").AcquireAll(bg, []string{"a", "b"}, Wait(time.Second), AwaitAnswer(time.Minute))
		if !timedOutUnserved(err) || w.ms() > 2000 {
			t.Errorf("%v, after %d ms", err, w.ms())
		}
	})
}
