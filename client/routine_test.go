package client

import (
	"context"
	"errors"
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
