package client

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// brief leaves op and key of each line, and the wait of an acquire.
func brief(lines []line) string {
	var all []string
	for _, l := range lines {
		f := strings.Fields(l.text)
		if f[0] != "A" {
			f[2] = ""
		}
		all = append(all, strings.Join(f[:3], ""))
	}
	return strings.Join(all, " ")
}

func TestFreeKeysTakeOneRoundTrip(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.nodeServer("n0:5625", newNode(), func(s *server) { s.accept = func(c *sconn) { c.Delay(10 * time.Millisecond) } })
		c := w.client("n0:5625", FastRelease())
		synctest.Wait()
		for range 2 {
			check(t, c.DoAll(bg, []string{"c", "a", "b"}, func(context.Context, *Locks) error { return nil }))
		}
		w.wantMs("the hello and two blocks ended", 30)
		synctest.Wait()
		lines := s.seen("ARC")
		if got := brief(lines); got != "Aa-1 Ab-1 Ac-1 Ra Rb Rc Aa-1 Ab-1 Ac-1 Ra Rb Rc" || slices.ContainsFunc(lines, func(l line) bool { return l.conn != lines[0].conn }) {
			t.Errorf("the server read %v", lines)
		}
	})
}

func TestKeysAfterAHeldOneAreGivenBack(t *testing.T) {
	virtual(t, func(w *world) {
		d := newNode()
		w.nodeServer("n0:5625", d)
		c, other := w.client("n0:5625"), w.client("n0:5625")
		keys := []string{"a", "b", "c"}
		b := w.must(other, "b")

		_, err := c.AcquireAll(bg, keys, Wait(-1))
		wantErr(t, err, ErrTimeout, DidNotHappen)
		synctest.Wait()
		if held, waiting := d.left(); held != 1 || waiting != 0 {
			t.Errorf("after the try: %d held, %d waiting", held, waiting)
		}

		go func() {
			time.Sleep(5 * time.Second)
			if held, waiting := d.left(); held != 2 || waiting != 1 {
				t.Errorf("during the wait: %d held, %d waiting; want a and b, and b", held, waiting)
			}
			_ = b.Release(bg)
		}()
		ls, err := c.AcquireAll(bg, keys, Lease(time.Second))
		check(t, err)
		w.wantMs("all keys were granted", 5000)
		check(t, ls.Release(bg))
	})
}

// The first try was granted, though its answer was lost: another nonce would find the key held.
func TestLostTryKeepsItsNonce(t *testing.T) {
	virtual(t, func(w *world) {
		d := newNode()
		s := w.nodeServer("n0:5625", d)
		c := w.client("n0:5625")
		synctest.Wait()
		s.script(func(c *sconn, r request4) {
			c.BlackHole(true)
			if d.handle(c, r); r.key == "b" {
				s.script(d.handle)
				c.Reset()
			}
		})
		ls, err := c.AcquireAll(bg, []string{"a", "b"}, Wait(-1))
		check(t, err)
		if got := brief(s.seen("ARC")); got != "Aa-1 Ab-1 Cb Aa-1 Ab-1" {
			t.Errorf("the server read %s", got)
		}
		check(t, ls.Release(bg))
	})
}

func TestKeysGoOneAfterTheOtherWithoutResume(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:5625", obliging, core)
		_, err := w.client("n0:5625").AcquireAll(bg, []string{"a", "b"}, Wait(time.Second), Lease(time.Minute))
		check(t, err)
		if got := brief(s.seen("A")); got != "Aa1 Ab1" {
			t.Errorf("the server read %s", got)
		}
	})
}

func TestLaterCallDoesNotOvertakeTheTry(t *testing.T) {
	virtual(t, func(w *world) {
		w.nodeServer("n0:5625", newNode(), func(s *server) { s.accept = func(c *sconn) { c.Delay(10 * time.Millisecond) } })
		c := w.client("n0:5625")
		w.must(w.client("n0:5625"), "a", Lease(time.Second))
		var first atomic.Bool
		go func() {
			_ = c.DoAll(bg, []string{"a", "b"}, func(context.Context, *Locks) error { first.Store(true); return nil })
		}()
		synctest.Wait()
		if w.must(c, "a"); !first.Load() {
			t.Error("the later call got the key first")
		}
	})
}

func TestAcquireFollowsTheCancelOfATry(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:5625", func(c *sconn, r request4) {
			if r.key == "a" {
				c.send("T a")
			}
		})
		c := w.client("n0:5625")
		synctest.Wait()
		_, err := c.AcquireAll(bg, []string{"a", "b"}, Wait(-1))
		wantErr(t, err, ErrTimeout, DidNotHappen)
		go func() { _, _ = c.TryAcquire(bg, "b") }()
		synctest.Wait()
		if lines := s.seen("AC"); brief(lines) != "Aa-1 Ab-1 Cb Ab-1" || lines[3].conn != lines[2].conn {
			t.Errorf("the server read %v", lines)
		}
	})
}
