package client

import (
	"context"
	"testing"
	"time"
)

// The lease of a Keep applies to all later renewals, whenever the Keep comes.
func TestKeepChangesTheRenewedLease(t *testing.T) {
	const first = 30 * time.Second
	for _, lease := range []time.Duration{3 * time.Second, time.Minute} {
		for _, at := range []time.Duration{0, first / 3, first/3 + time.Second} {
			virtual(t, func(w *world) {
				w.nodeServer("n0:5625", newNode())
				check(t, w.client("n0:5625").Do(bg, "k", func(ctx context.Context, l *Lock) error {
					time.Sleep(at)
					check(t, l.Keep(ctx, lease))
					for range 100 {
						time.Sleep(time.Second)
						left := time.Until(l.Expires())
						if l.Lease() != lease || left < lease/2 {
							t.Fatalf("after a Keep of %v at %v: %v are left of %v", lease, at, left, l.Lease())
						}
					}
					return nil
				}, Lease(first)))
			})
		}
	}
}

// An unanswered short Keep limits the lease that the client counts on. Renewals
// then follow that limit, and don't come back to back.
func TestRenewalAfterAnUnansweredKeep(t *testing.T) {
	virtual(t, func(w *world) {
		keeps := make(chan struct{}, 100_000)
		w.server("n0:5625", func(c *sconn, r request4) {
			switch r.op {
			case opA:
				c.send("A k 7 30")
			case opK:
				keeps <- struct{}{}
				if len(keeps) == 1 {
					time.Sleep(100 * time.Millisecond)
					c.send("E K k no-active")
					return
				}
				c.send("K k 7 30")
			}
		})
		l := w.must(w.client("n0:5625"), "k", Lease(30*time.Second), Renewed())
		ctx, cancel := context.WithTimeout(bg, 50*time.Millisecond)
		defer cancel()
		wantErr(t, l.Keep(ctx, 3*time.Second), context.DeadlineExceeded, MayHaveHappened)
		time.Sleep(10 * time.Second)
		if l.Context().Err() != nil || len(keeps) > 15 {
			t.Errorf("%d keeps; the lock: %v", len(keeps), context.Cause(l.Context()))
		}
	})
}

func TestResumeRenews(t *testing.T) {
	virtual(t, func(w *world) {
		d := newNode()
		w.nodeServer("n0:5625", d)
		first, second := w.client("n0:5625"), w.client("n0:5625")
		key, token := w.must(first, "k").Detach()
		ctx, cancel := context.WithCancel(bg)
		l, err := second.Resume(ctx, key, token, Lease(3*time.Second), Shared())
		cancel() // the context is only that of the call
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if l.Context().Err() != nil || l.Token() != token || l.Lease() != 3*time.Second || !l.Shared() {
			t.Errorf("token %d, lease %v, shared %v: %v", l.Token(), l.Lease(), l.Shared(), context.Cause(l.Context()))
		}
		check(t, l.Release(bg))
		_, err = second.Resume(bg, key, token)
		wantErr(t, err, ErrNotHeld, DidNotHappen)
		_, err = second.Resume(bg, key, token, Share(0))
		wantErr(t, err, ErrInvalid, DidNotHappen)
	})
}
