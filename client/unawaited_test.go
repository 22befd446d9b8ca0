package client

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// failingReleases is a node at which fail handles the first so many copies of releases.
func (w *world) failingReleases(copies int64, fail func(*sconn, request4)) *server {
	d := newNode()
	s := w.nodeServer("n0:5625", d)
	var seen atomic.Int64
	s.script(func(c *sconn, r request4) {
		if r.op == opR && seen.Add(1) <= copies {
			time.Sleep(time.Millisecond) // the next call has begun by then
			fail(c, r)
			return
		}
		d.handle(c, r)
	})
	return s
}

func noWorkOnAll(context.Context, *Locks) error { return nil }

func TestOwnFastReleaseNeverRefusesTheNextCall(t *testing.T) {
	for fault, fail := range map[string]func(*sconn, request4){"refused": refusing, "lost": resetting} {
		for name, block := range map[string]func(c *Client) error{
			"a try":        func(c *Client) error { return c.Do(bg, "k", noWork, Wait(-1)) },
			"a short wait": func(c *Client) error { return c.Do(bg, "k", noWork, Wait(2*time.Millisecond)) },
			"several keys": func(c *Client) error { return c.DoAll(bg, []string{"k", "l"}, noWorkOnAll, Wait(-1)) },
		} {
			t.Run(name+" after a release that is "+fault, func(t *testing.T) {
				virtual(t, func(w *world) {
					w.failingReleases(3, fail)
					c := w.client("n0:5625", FastRelease())
					synctest.Wait()
					check(w.t, block(c))
					check(w.t, block(c))
				})
			})
		}
	}
}

func TestOwnReleasedSharesNeverRefuseTheNextCall(t *testing.T) {
	virtual(t, func(w *world) {
		w.failingReleases(1, refusing)
		c := w.client("n0:5625", FastRelease())
		synctest.Wait()
		check(t, c.Do(bg, "k", func(context.Context, *Lock) error { return c.Do(bg, "k", noWork, Shared()) }, Shared()))
		w.must(c, "k", Wait(-1))
	})
}

func TestUndeliveredFastReleaseIsNoBusyKey(t *testing.T) {
	virtual(t, func(w *world) {
		w.failingReleases(1000, refusing)
		c := w.client("n0:5625", FastRelease())
		check(t, c.Do(bg, "k", noWork))
		ctx, cancel := context.WithTimeout(bg, time.Second)
		defer cancel()
		_, err := c.TryAcquire(ctx, "k")
		wantErr(t, err, context.DeadlineExceeded, DidNotHappen)
		for range 2 { // the second time the release is owed
			_, err = c.TryAcquire(bg, "k")
			if !timedOutUnserved(err) {
				t.Errorf("at %d ms: %v", w.ms(), err)
			}
		}
		if w.ms() < 5000 || w.ms() > 5100 {
			t.Errorf("both calls ended at %d ms", w.ms())
		}
	})
}

// The node keeps the lock through an outage, which outlasts both the release and the lease that the client counts on.
func TestGivenUpFastReleaseIsNoBusyKey(t *testing.T) {
	for _, outage := range []time.Duration{6 * time.Second, 9 * time.Second} {
		for _, lease := range []time.Duration{3 * time.Second, 5500 * time.Millisecond, time.Minute} {
			virtual(t, func(w *world) {
				var hasGranted atomic.Bool
				w.server("n0:5625", func(c *sconn, r request4) {
					switch {
					case !hasGranted.Swap(true):
						c.send("A k 7 %v", lease.Seconds())
					case time.Since(w.start) < outage:
						time.Sleep(time.Millisecond)
						refusing(c, r)
					case r.op == opA:
						c.send("T k")
					default:
						refusing(c, r)
					}
				})
				c := w.client("n0:5625", FastRelease())
				check(t, c.Do(bg, "k", noWork, Lease(lease)))
				ran, err := c.RunIfFree(bg, "k", noWork)
				if ran || !timedOutUnserved(err) || w.ms() < outage.Milliseconds() {
					t.Errorf("with an outage of %v and a lease of %v, at %d ms: %v, %v", outage, lease, w.ms(), ran, err)
				}
			})
		}
	}
}

func TestOwnReleasedLockIsNoBusyJob(t *testing.T) {
	for refusals, want := range map[int64]func(OnceResult, error) bool{
		3:    func(result OnceResult, err error) bool { return result.Ran && err == nil },
		1000: func(result OnceResult, err error) bool { return !result.Busy && timedOutUnserved(err) },
	} {
		virtual(t, func(w *world) {
			values(w.failingReleases(refusals, refusing))
			c := w.client("n0:5625", FastRelease())
			synctest.Wait()
			check(t, c.Do(bg, "k", noWork))
			result, err := c.RunOnce(bg, "k", Every(time.Minute), noWork, Wait(-1))
			if !want(result, err) || w.ms() > 5300 {
				t.Errorf("after %d refusals, at %d ms: %+v, %v", refusals, w.ms(), result, err)
			}
		})
	}
}

// grantingLate is a node that refuses the first copy of a release, holds the next acquire until
// its try has ended, and refuses cancels for a while.
func (w *world) grantingLate(refusesCancelsFor time.Duration) {
	d, start := newNode(), time.Now()
	var released, held atomic.Bool
	w.nodeServer("n0:5625", d).script(func(c *sconn, r request4) {
		switch {
		case r.op == opR && !released.Swap(true), r.op == opC && time.Since(start) < refusesCancelsFor:
			time.AfterFunc(time.Millisecond, func() { refusing(c, r) })
		case r.op == opA && released.Load() && !held.Swap(true):
			time.AfterFunc(250*time.Millisecond, func() { d.handle(c, r) })
		case r.op == opA && held.Load():
			time.AfterFunc(100*time.Millisecond, func() { d.handle(c, r) })
		default:
			d.handle(c, r)
		}
	})
}

func TestAbandonedGrantNeverRefusesTheSecondTry(t *testing.T) {
	for refusesFor, want := range map[time.Duration]func(error) bool{
		time.Second: func(err error) bool { return err == nil },
		time.Minute: timedOutUnserved,
	} {
		virtual(t, func(w *world) {
			w.grantingLate(refusesFor)
			c := w.client("n0:5625", FastRelease())
			check(t, c.Do(bg, "k", noWork))
			_, err := c.Acquire(bg, "k", Wait(time.Millisecond))
			if !want(err) || w.ms() > 5300 {
				t.Errorf("with cancels refused for %v, at %d ms: %v", refusesFor, w.ms(), err)
			}
		})
	}
}

func TestTryAfterAFastReleaseIsRepeatedOnlyInDoubt(t *testing.T) {
	for refusals, tries := range []int{1, 2} {
		virtual(t, func(w *world) {
			var granted atomic.Bool
			var releases atomic.Int64
			s := w.server("n0:5625", func(c *sconn, r request4) {
				switch {
				case r.op == opA && granted.Swap(true):
					c.send("T k") // another client was waiting
				case r.op == opR && releases.Add(1) <= int64(refusals):
					time.AfterFunc(time.Millisecond, func() { refusing(c, r) })
				default:
					slowReleases(c, r)
				}
			})
			c := w.client("n0:5625", FastRelease())
			check(t, c.Do(bg, "k", noWork))
			_, err := c.TryAcquire(bg, "k")
			if !errors.Is(err, ErrBusy) || len(s.seen("A")) != 1+tries {
				t.Errorf("after %d refusals: %v, %v", refusals, err, s.seen("A"))
			}
			time.Sleep(time.Second)
		})
	}
}
