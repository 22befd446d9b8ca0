package client

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestShortBlockHasNoGoroutine(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", obliging)
		c := w.client("n0:5625")
		synctest.Wait()
		before := goroutines()
		check(t, c.Do(bg, "k", func(context.Context, *Lock) error {
			if synctest.Wait(); goroutines() > before {
				t.Errorf("%d goroutines in the block, %d before", goroutines(), before)
			}
			return nil
		}))
	})
}

// Each lock is renewed after a third of its own lease, whichever lock sets the sweep off.
func TestSweepKeepsEachLocksTime(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.nodeServer("n0:5625", newNode())
		c := w.client("n0:5625")
		var wg sync.WaitGroup
		for _, b := range []struct{ start, lease, work time.Duration }{
			{0, 9000, 3500}, {100, 600, 100}, {150, 300, 150}, {400, 30000, 50}, {500, 3000, 1500},
		} {
			wg.Go(func() {
				time.Sleep(b.start * time.Millisecond)
				check(t, c.Do(bg, fmt.Sprint("k", int(b.start)), func(ctx context.Context, _ *Lock) error {
					time.Sleep(b.work * time.Millisecond)
					return ctx.Err()
				}, Lease(b.lease*time.Millisecond)))
			})
		}
		wg.Wait()
		if got := times(s.seen("K")); !slices.Equal(got, []int64{250, 1500, 3000}) {
			t.Errorf("renewals: %v", s.seen("K"))
		}
	})
}

func TestBlockEndsWithALeaseThatItHasCut(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", deafTo('K'))
		err := w.client("n0:5625").Do(bg, "k", func(ctx context.Context, l *Lock) error {
			go func() { _ = l.Keep(bg, time.Second) }()
			<-ctx.Done()
			w.wantMs("the context ended", 990)
			return nil
		})
		wantErr(t, err, ErrLeaseLost, Happened)
	})
}
