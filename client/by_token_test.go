package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestKeepByToken(t *testing.T) {
	virtual(t, func(w *world) {
		d := newNode()
		s := w.nodeServer("n0:5625", d)
		var log warnings
		first, second := w.client("n0:5625"), w.client("n0:5625", log.option())
		token := w.must(first, "k", Lease(10*time.Second)).Token()
		time.Sleep(6 * time.Second)
		granted, expires, err := second.Keep(bg, "k", token, 30*time.Second)
		check(t, err)
		if left := time.Until(expires); left != 29700*time.Millisecond || granted != 30*time.Second {
			t.Errorf("%v left of %v", left, granted)
		}
		time.Sleep(20 * time.Second)
		if h, _ := d.left(); h != 1 {
			t.Error("not held after the first lease")
		}
		time.Sleep(20 * time.Second)
		if got := s.seen("AKR"); len(got) != 2 {
			t.Errorf("want no claim, no renewal and no release: %v", got)
		}
		log.want(t, 0, "lost")
		_, _, err = second.Keep(bg, "k", token, 0)
		wantErr(t, err, ErrNotHeld, DidNotHappen)
	})
}

func TestKeepByTokenShortensTheClientsOwnLock(t *testing.T) {
	virtual(t, func(w *world) {
		w.nodeServer("n0:5625", newNode())
		c := w.client("n0:5625")
		l := w.must(c, "k")
		_, _, err := c.Keep(bg, "k", l.Token(), time.Second)
		check(t, err)
		wantLeft(t, l, 990*time.Millisecond)
	})
}

func TestKeepsByTokenEndOneByOne(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", silent)
		c := w.client("n0:5625")
		time.AfterFunc(time.Second, func() { _ = c.Close() })
		ctx, cancel := context.WithTimeout(bg, time.Second/2)
		defer cancel()
		early := make(chan error)
		go func() {
			_, _, err := c.Keep(ctx, "k", 7, 0)
			early <- err
		}()
		synctest.Wait()
		_, _, err := c.Keep(bg, "k", 7, 0)
		wantErr(t, err, ErrClosed, MayHaveHappened)
		wantErr(t, <-early, context.DeadlineExceeded, MayHaveHappened)
	})
}

func TestReleaseByToken(t *testing.T) {
	virtual(t, func(w *world) {
		d := newNode()
		w.nodeServer("n0:5625", d)
		first, second := w.client("n0:5625"), w.client("n0:5625")
		l := w.must(first, "k")
		wantErr(t, second.Release(bg, "k", l.Token()+1), ErrNotHeld, DidNotHappen)
		wantErr(t, second.Release(bg, "k", 0), ErrInvalid, DidNotHappen)
		wantErr(t, second.Release(bg, "?", 1), ErrBadKey, DidNotHappen)
		if err := second.Release(bg, "k", l.Token()); err != nil {
			t.Error(err)
		}
		if h, _ := d.left(); h != 0 {
			t.Error("still held")
		}
		// One's own lock is released as the lock.
		own := w.must(second, "k")
		if err := second.Release(bg, "k", own.Token()); err != nil {
			t.Error(err)
		}
		if own.Context().Err() == nil {
			t.Error("the lock's context goes on")
		}
	})
}

// Where no server answers, both end after five seconds and say why.
func TestByTokenWithoutServer(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:5625", obliging)
		s.refuse()
		c := w.client("n0:5625")
		begun := w.ms()
		_, _, err := c.Keep(bg, "k", 7, 0)
		wantErr(t, err, ErrUndelivered, DidNotHappen)
		if len(err.(*Error).Addrs) == 0 {
			t.Errorf("no address in %v", err)
		}
		if took := w.ms() - begun; took != 5000 {
			t.Errorf("the keep took %d ms", took)
		}
		begun = w.ms()
		err = c.Release(bg, "k", 7)
		wantErr(t, err, ErrUndelivered, MayHaveHappened)
		if len(err.(*Error).Addrs) == 0 {
			t.Errorf("no address in %v", err)
		}
		if took := w.ms() - begun; took != 5000 {
			t.Errorf("the release took %d ms", took)
		}
	})
}

// A lock is renewed until its context ends.
func TestRenew(t *testing.T) {
	virtual(t, func(w *world) {
		d := newNode()
		w.nodeServer("n0:5625", d)
		l := w.must(w.client("n0:5625"), "k", Lease(10*time.Second))
		ctx, cancel := context.WithTimeout(bg, time.Minute)
		defer cancel()
		l.Renew(ctx)
		w.wantMs("it ended", 60000)
		if left := time.Until(l.Expires()); left < 6*time.Second {
			t.Errorf("%v left", left)
		}
		if h, _ := d.left(); h != 1 {
			t.Error("not held after a minute")
		}
		_ = l.Release(bg)
		released := w.ms()
		l.Renew(bg)
		if took := w.ms() - released; took != 0 {
			t.Errorf("it went on for %d ms after the release", took)
		}
	})
}
