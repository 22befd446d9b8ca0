package client

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Each form's work ignores its context for 2 s, and the client is closed after 1 s.
func TestABlockThatEndsAfterCloseReleases(t *testing.T) {
	work := func(context.Context, *Lock) error {
		time.Sleep(2 * time.Second)
		return nil
	}
	for name, block := range map[string]func(c *Client) error{
		"Do":   func(c *Client) error { return c.Do(bg, "k", work) },
		"Lead": func(c *Client) error { return c.Lead(bg, "k", work) },
		"DoAll": func(c *Client) error {
			return c.DoAll(bg, []string{"j", "k"}, func(context.Context, *Locks) error { return work(bg, nil) })
		},
		"RunIfFree": func(c *Client) error {
			_, err := c.RunIfFree(bg, "k", work)
			return err
		},
		"RunOnce": func(c *Client) error {
			_, err := c.RunOnce(bg, "k", Every(time.Minute), work)
			return err
		},
		"MaxHold": func(c *Client) error { return c.Do(bg, "k", work, MaxHold(time.Second/2)) },
		"Release": func(c *Client) error {
			l, err := c.Acquire(bg, "k")
			if err != nil {
				return err
			}
			return joined(work(bg, l), l.Release(bg))
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(w *world) {
				d := newNode()
				w.nodeServer("n0:5625", d)
				c, rival := w.client("n0:5625", FastRelease()), w.client("n0:5625")
				ended := make(chan error)
				go func() { ended <- block(c) }()
				time.Sleep(time.Second)
				_ = c.Close()
				w.must(rival, "k")
				w.wantMs("the key passed on", 2000)
				err := <-ended
				wantErr(t, err, ErrClosed, OutcomeOf(err))
				if held, _ := d.left(); held != 1 {
					t.Errorf("%d keys are held; want only that of the rival", held)
				}
			})
		})
	}
}

func TestReleasesAfterCloseShareTheirConnections(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:5625", obliging)
		c := w.client("n0:5625")
		locks := []*Lock{w.must(c, "a"), w.must(c, "b"), w.must(c, "c")}
		detached, expired := w.must(c, "d"), w.must(c, "e", Lease(time.Second))
		_ = c.Close()
		time.Sleep(time.Second)
		detached.Detach()
		wantErr(t, detached.Release(bg), ErrClosed, DidNotHappen)
		wantErr(t, expired.Release(bg), ErrClosed, DidNotHappen)
		s.stop()
		time.AfterFunc(time.Second, s.listen)
		var wg sync.WaitGroup
		for _, l := range locks {
			wg.Go(func() { wantErr(t, l.Release(bg), ErrClosed, Happened) })
		}
		wg.Wait()
		if opened, releases := len(s.openings()), len(s.seen("R")); opened > 4 || releases != len(locks) {
			t.Errorf("%d connections and %d releases", opened, releases)
		}
	})
}

func TestLifelinesOutlastCloseWhileALockIsOutstanding(t *testing.T) {
	const lease = 10 * time.Second
	for name, c := range map[string]struct {
		before func(w *exitWorld, l *Lock)
		after  func(l *Lock)
		ms     int64
	}{
		"the release": {after: func(l *Lock) { _ = l.Release(bg) }, ms: 2000},
		"the detach":  {after: func(l *Lock) { l.Detach() }, ms: 2000},
		"the count":   {ms: 9900},
		"the count after a late release of unknown outcome": {ms: 9900,
			before: func(w *exitWorld, _ *Lock) { w.s.script(silent) },
			after:  func(l *Lock) { _ = l.Release(bg) },
		},
		"the count of an unanswered release": {ms: 9900, before: func(w *exitWorld, l *Lock) {
			w.s.script(silent)
			go func() { _ = l.Release(bg) }() // Close ends it
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withLifelines(t, func(w *exitWorld) {
				e := w.accept()
				l := w.must(w.c, "k", Lease(lease))
				if c.before != nil {
					c.before(w, l)
					synctest.Wait()
				}
				_ = w.c.Close()
				if e.own.resets.Load() {
					t.Error("after Close, the exit would prove nothing")
				}
				if c.after != nil {
					time.AfterFunc(2*time.Second, func() { c.after(l) })
				}
				if e.endsInOrder() {
					t.Error("a living client has closed its lifeline in order")
				}
				w.wantMs("the reset", c.ms)
			})
		})
	}
}

func TestAClosedClientOpensNoLifeline(t *testing.T) {
	withLifelines(t, func(w *exitWorld) {
		w.accept()
		released := w.must(w.c, "released")
		w.must(w.c, "outstanding")
		_ = w.c.Close()
		w.server("b:1", obliging)
		w.s.script(redirecting("b:1"))
		wantErr(t, released.Release(bg), ErrClosed, Happened)
		synctest.Wait()
		if len(w.dialed) > 0 {
			t.Errorf("a lifeline to %s", (<-w.dialed).addr)
		}
	})
}

func TestCloseUntiesAResumedLock(t *testing.T) {
	withLifelines(t, func(w *exitWorld) {
		e := w.accept()
		w.must(w.c, "other", Lease(time.Second))
		_, err := w.c.Resume(bg, "k", 7)
		if err != nil {
			t.Fatal(err)
		}
		_ = w.c.Close()
		if !e.own.resets.Load() {
			t.Error("the exit would free the lock that Close has passed on")
		}
		e.expect("U k 7\n")
		e.send("U k 7")
		if e.own.resets.Load() {
			t.Error("the exit would not free the other lock")
		}
		e.endsInOrder()
		w.wantMs("the reset", 990)
	})
}

func TestCloseGivesOnlyItsGraceToAReleaseWhoseCallerHasLeft(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:5625", obliging)
		c := w.client("n0:5625")
		l := w.must(c, "k")
		s.script(silent)
		ctx, cancel := context.WithTimeout(bg, time.Millisecond)
		defer cancel()
		wantErr(t, l.Release(ctx), context.DeadlineExceeded, MayHaveHappened)
		check(t, c.Close())
		w.wantMs("the closing", 601)
	})
}
