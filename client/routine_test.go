package client

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// These tests are about calls during routine events (SPEC.md 13.7). Each client has the same ones.

func TestAnAnswerOfTheActiveNodeDecides(t *testing.T) {
	for _, test := range []struct {
		wait   time.Duration
		answer string
		isBusy bool
	}{{-1, "T k", true}, {time.Second, "T k held=5", true}, {time.Second, "T k", false}} {
		virtual(t, func(w *world) {
			cutOff := w.server("n0:1", refusing)
			w.server("n1:1", func(c *sconn, _ request4) { c.send("%s", test.answer) })
			c := w.client("n0:1,n1:1")
			synctest.Wait()
			_, err := c.Acquire(bg, "k", Wait(test.wait))
			wantErr(t, err, ErrTimeout, DidNotHappen)
			if errors.Is(err, ErrBusy) != test.isBusy || len(cutOff.seen("A")) != 1 {
				t.Errorf("%+v: the error is %v, and the node that is cut off read %v", test, err, cutOff.seen("A"))
			}
		})
	}
}

// after answers as handle does, but so much later.
func after(d time.Duration, handle func(*sconn, request4)) func(*sconn, request4) {
	return func(c *sconn, r request4) { time.AfterFunc(d, func() { handle(c, r) }) }
}

func TestATryWaitsForASlowAnswer(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		first, second func(*sconn, request4)
		isMute        bool
		isGranted     bool
		ms            int64
	}{
		"a slow grant":            {first: after(600*ms, obliging), isGranted: true, ms: 600},
		"a slow redirect":         {first: after(300*ms, redirecting("n1:1")), second: after(300*ms, obliging), isGranted: true, ms: 600},
		"only pings are answered": {first: silent, ms: 2000},
		"nodes that hang":         {first: silent, second: silent, isMute: true, ms: 1200},
		"no active node":          {first: refusing, second: refusing, ms: 200},
		"slow refusals":           {first: after(120*ms, refusing), second: after(120*ms, refusing), ms: 400},
	} {
		virtual(t, func(w *world) {
			mute := func(s *server) { s.mutePing = test.isMute }
			w.server("n0:1", test.first, mute)
			w.server("n1:1", test.second, mute)
			c := w.client("n0:1,n1:1", RetryFor(time.Minute))
			synctest.Wait()
			_, err := c.TryAcquire(bg, "k")
			if (err == nil) != test.isGranted || err != nil && !timedOutUnserved(err) {
				t.Errorf("%s: the error is %v", name, err)
			}
			w.wantMs(name, test.ms)
		})
	}
}

func TestATryDoesNotWaitForTheKey(t *testing.T) {
	virtual(t, func(w *world) {
		w.nodeServer("n0:1", newNode(), core) // without barriers, the try has to follow the waiters
		c := w.client("n0:1")
		w.must(c, "k")
		for range 2 { // one on each connection
			go func() { _, _ = c.Acquire(bg, "k") }()
			synctest.Wait()
		}
		_, err := c.TryAcquire(bg, "k")
		if !errors.Is(err, ErrBusy) {
			t.Errorf("the error is %v", err)
		}
		w.wantMs("it returned", 200)
	})
}

func TestATryThatIsGivenUpLeavesNoGrant(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:1", after(600*time.Millisecond, obliging))
		ctx, cancel := context.WithTimeout(bg, 300*time.Millisecond)
		defer cancel()
		_, err := w.client("n0:1").TryAcquire(ctx, "k")
		wantErr(t, err, context.DeadlineExceeded, MayHaveHappened)
		if !errors.Is(err, ErrTimeout) || errors.Is(err, ErrBusy) {
			t.Errorf("the error is %v, want one for a missing answer", err)
		}
		w.wantMs("it returned", 300)
		time.Sleep(time.Second)
		if len(s.seen("C")) == 0 {
			t.Errorf("the server read %v", s.seen("ACR"))
		}
	})
}

func TestOnlyTheCallersTryOfSeveralKeysWaitsForSlowAnswers(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:1", after(600*time.Millisecond, obliging))
		c := w.client("n0:1")
		_, err := c.AcquireAll(bg, []string{"a", "b"}, Wait(-1))
		check(t, err)
		w.wantMs("the try", 600)

		// The second key's turn comes when the wait is over.
		s.script(func(c *sconn, r request4) {
			switch {
			case r.op != opA:
				obliging(c, r)
			case r.key == "c" && r.wait < 0:
				c.send("T c")
			case r.key == "c":
				after(r.wait, obliging)(c, r)
			}
		})
		_, err = c.AcquireAll(bg, []string{"c", "d"}, Wait(time.Second))
		wantErr(t, err, ErrTimeout, MayHaveHappened)
		w.wantMs("the wait", 1800)
	})
}

func TestCallsThatQueueRideOutARestart(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:1", silent)
		c := w.client("n0:1")
		ended := make(chan error)
		acquire := func(opts []AcquireOption, keys ...string) {
			_, err := c.AcquireAll(bg, keys, opts...)
			ended <- err
		}
		go acquire(nil, "queued")
		go acquire([]AcquireOption{Wait(30 * time.Second)}, "a", "b")
		time.Sleep(time.Minute / 4)
		for range 3 { // each loss has its own 10 s
			s.stop()
			time.Sleep(time.Second)
			s.listen()
			time.Sleep(3500 * time.Millisecond)
		}
		s.stop()
		time.Sleep(100 * time.Millisecond)
		go acquire([]AcquireOption{Wait(30 * time.Second), Share(2)}, "new")
		time.Sleep(500 * time.Millisecond)
		s.script(obliging)
		s.listen()
		for range 3 {
			check(t, <-ended)
		}
	})
}

func TestAnOutageEndsEachCallWithNoConnection(t *testing.T) {
	acquire := func(opts ...AcquireOption) func(*Client) error {
		return func(c *Client) error { _, err := c.Acquire(bg, "k", opts...); return err }
	}
	for name, test := range map[string]struct {
		call  func(*Client) error
		opts  []Option
		since time.Duration
		ms    int64
	}{
		"no limit":       {call: acquire(), since: 4 * time.Second, ms: 5990},
		"a wait":         {call: acquire(Wait(2 * time.Second)), ms: 2000},
		"later":          {call: acquire(), since: 11 * time.Second},
		"no retries":     {call: acquire(), opts: []Option{RetryFor(0)}},
		"longer retries": {call: acquire(), opts: []Option{RetryFor(20 * time.Second)}, ms: 19_750},
		"a try":          {call: acquire(Wait(-1))},
		"RunIfFree":      {call: func(c *Client) error { _, err := c.RunIfFree(bg, "k", noWork); return err }},
		"Holder":         {call: func(c *Client) error { _, err := c.Holder(bg, "k"); return err }},
	} {
		virtual(t, func(w *world) {
			s := w.server("n0:1", obliging, values)
			c := w.client("n0:1", test.opts...)
			synctest.Wait()
			s.stop()
			time.Sleep(test.since + time.Millisecond)
			began := w.ms()
			err := test.call(c)
			late := w.ms() - began - test.ms
			if !errors.Is(err, ErrNoConnection) || late < 0 || late > 260 {
				t.Errorf("%s: %d ms late, the error is %v", name, late, err)
			}
		})
	}
}

func TestOnceRidesOutARestartWithinItsWait(t *testing.T) {
	for _, test := range []struct {
		outage time.Duration
		opts   []Option
		runs   bool
	}{{time.Second, nil, true}, {6 * time.Second, nil, false}, {time.Second, []Option{RetryFor(0)}, false}} {
		virtual(t, func(w *world) {
			s := w.nodeServer("n0:1", newNode(), values)
			c := w.client("n0:1", test.opts...)
			synctest.Wait()
			s.stop()
			time.Sleep(time.Millisecond)
			defer time.AfterFunc(test.outage, s.listen).Stop()
			result, err := c.RunOnce(bg, "k", Every(time.Minute), noWork)
			if result.Ran != test.runs || errors.Is(err, ErrNoConnection) == test.runs {
				t.Errorf("%+v: the result is %+v, and the error %v", test, result, err)
			}
		})
	}
}

func TestADeadlineDuringARestartNamesTheOutage(t *testing.T) {
	for _, keys := range [][]string{{"k"}, {"a", "b"}} {
		virtual(t, func(w *world) {
			s := w.server("n0:1", obliging)
			c := w.client("n0:1")
			synctest.Wait()
			s.stop()
			time.Sleep(time.Millisecond)
			ctx, cancel := context.WithTimeout(bg, time.Second)
			defer cancel()
			_, err := c.AcquireAll(ctx, keys)
			wantErr(t, err, context.DeadlineExceeded, DidNotHappen)
			if !errors.Is(err, ErrNoConnection) || !strings.Contains(err.Error(), "n0:1") {
				t.Errorf("%v: the error is %v", keys, err)
			}
		})
	}
}

func TestACallThatDoesNotQueueIsNotHeldUpByOneThatAwaitsARestart(t *testing.T) {
	for name, call := range map[string]func(*Client) error{
		"a try":     func(c *Client) error { _, err := c.TryAcquire(bg, "k"); return err },
		"RunIfFree": func(c *Client) error { _, err := c.RunIfFree(bg, "k", noWork); return err },
	} {
		virtual(t, func(w *world) {
			s := w.server("n0:1", obliging)
			c := w.client("n0:1")
			synctest.Wait()
			s.stop()
			queued := make(chan error, 1)
			go func() {
				_, err := c.Acquire(bg, "k")
				queued <- err
			}()
			time.Sleep(time.Second)
			err := call(c)
			if !errors.Is(err, ErrNoConnection) || w.ms() > 1200 {
				t.Errorf("%s: after %d ms, the error is %v", name, w.ms(), err)
			}
			s.listen()
			check(t, <-queued)
		})
	}
}

func TestServersThatDropEachConnectionDoNotKeepACallGoing(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:1", resetting)
		_, err := w.client("n0:1").Acquire(bg, "k")
		wantErr(t, err, ErrNoConnection, MayHaveHappened)
		if w.ms() > 10_300 {
			t.Errorf("it returned after %d ms", w.ms())
		}
	})
}
