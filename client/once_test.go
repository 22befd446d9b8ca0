package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// crons has n machines call Once at one time, each with a client of its own
// that is closed afterwards. It returns how many called fn.
func (w *world) crons(n int, period time.Duration, fn func() error, opts ...AcquireOption) (ran int) {
	w.t.Helper()
	var mu sync.Mutex
	var all sync.WaitGroup
	for range n {
		all.Go(func() {
			c := w.client("n0:5625")
			defer c.Close()
			result, err := c.RunOnce(bg, "nightly", Every(period), func(context.Context, *Lock) error { return fn() }, opts...)
			mu.Lock()
			defer mu.Unlock()
			if result.Ran {
				ran++
			} else if err != nil {
				w.t.Errorf("one that did not run it got %v", err)
			}
		})
	}
	all.Wait()
	return ran
}

// A record would keep the other holders of a share from their turn.
func TestOnceRunsForEachPermit(t *testing.T) {
	virtual(t, func(w *world) {
		w.nodeServer("n0:5625", newNode(), values)
		for i, want := range []int{1, 1, 0} {
			if n := w.crons(1, time.Minute, func() error { return nil }, Share(2)); n != want {
				t.Errorf("machine %d ran the job %d times, want %d", i+1, n, want)
			}
		}
	})
}

// Five machines start a job each day, not always at the same millisecond.
func TestOncePerPeriod(t *testing.T) {
	virtual(t, func(w *world) {
		d := newNode()
		d.longest = 24 * time.Hour
		w.nodeServer("n0:5625", d)
		const day = 24 * time.Hour
		work := func() error { time.Sleep(time.Hour); return nil }
		for i, start := range []time.Duration{0, day + 2*time.Second, 2 * day, 3*day - time.Second, 4 * day} {
			time.Sleep(start - time.Since(w.start))
			if n := w.crons(5, day, work); n != 1 {
				t.Errorf("day %d: %d machines ran the job", i+1, n)
			}
			time.Sleep(10 * time.Hour)
			if n := w.crons(2, day, work); n != 0 {
				t.Errorf("day %d: %d machines ran it again", i+1, n)
			}
		}
	})
}

// The next that asks tries when one fails, when one panics, and when one dies.
func TestOnceFails(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.nodeServer("n0:5625", newNode())
		c := w.client("n0:5625")
		failed := errors.New("disk full")
		result, err := c.RunOnce(bg, "nightly", Every(time.Hour), func(context.Context, *Lock) error { return failed })
		if !result.Ran || !errors.Is(err, failed) {
			t.Errorf("the first one returned %v, %v", result.Ran, err)
		}
		func() {
			defer func() { recover() }()
			c.RunOnce(bg, "nightly", Every(time.Hour), func(context.Context, *Lock) error { panic("bug") })
		}()
		lost, awake := make(chan error), make(chan struct{})
		go func() {
			_, err := c.RunOnce(bg, "nightly", Every(time.Hour), func(context.Context, *Lock) error { <-awake; return nil })
			lost <- err
		}()
		time.Sleep(time.Second)
		c.Close() // as far as the server sees, it is dead
		defer func() {
			close(awake)
			if err := <-lost; err == nil {
				t.Error("nobody was told that the key is not held for the period")
			}
		}()
		if n := w.crons(3, time.Hour, func() error { return nil }); n != 0 {
			t.Error("it ran beside one that may go on")
		}
		// These wait for longer than the lease of the dead one, and the next
		// in line goes on where the first fails.
		tries := 0
		if n := w.crons(3, time.Hour, func() error {
			if tries++; tries == 1 {
				return failed
			}
			return nil
		}, Wait(time.Minute)); n != 2 || tries != 2 {
			t.Errorf("%d ran it", n)
		}
		if n := w.crons(1, time.Hour, func() error { return nil }, Wait(0)); n != 0 {
			t.Error("one waited for the next period")
		}
		s.stop()
		if result, err := w.client("n0:5625").RunOnce(bg, "nightly", Every(time.Hour), nil); result.Ran || !errors.Is(err, ErrNoConnection) {
			t.Errorf("without a server: %v, %v", result.Ran, err)
		}
	})
}

// Once looks for a server as long as any acquire, however short its wait is.
func TestOnceOutlastsARestart(t *testing.T) {
	for _, opts := range [][]AcquireOption{nil, {Wait(time.Second)}, {Wait(-1)}} {
		virtual(t, func(w *world) {
			s := w.nodeServer("n0:5625", newNode())
			c := w.client("n0:5625", RetryFor(30*time.Second))
			work := func(context.Context, *Lock) error { return nil }
			synctest.Wait() // the server has accepted both connections
			s.stop()
			if result, err := c.RunOnce(bg, "k", Every(time.Hour), work, opts...); result.Ran || err == nil || w.ms() > 36_000 {
				t.Errorf("without a server: %v, %v, after %d ms", result.Ran, err, w.ms())
			}
			time.AfterFunc(20*time.Second, s.listen)
			if result, err := c.RunOnce(bg, "k", Every(time.Hour), work, opts...); !result.Ran || err != nil {
				t.Errorf("with a server after 20 s: %v, %v", result.Ran, err)
			}
		})
	}
}

// What goes to the server: the lease is short while fn runs, and ends with the
// period afterwards.
func TestOnceLeases(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:5625", obliging)
		c := w.client("n0:5625")
		for _, period := range []time.Duration{time.Minute, 100 * time.Hour} {
			begun := len(s.seen("ARK"))
			var lock *Lock
			if _, err := c.RunOnce(bg, "k", Every(period), func(_ context.Context, l *Lock) error {
				lock = l
				time.Sleep(5 * time.Second)
				return nil
			}); err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, l := range s.seen("ARK")[begun:] {
				f := strings.Fields(l.text)
				if f[0] == "R" {
					f[2] = "…"
				}
				got = append(got, strings.Join(f[:min(4, len(f))], " "))
			}
			keep := fmt.Sprintf("K k %d ", lock.Token())
			want := []string{"A k 5 0", keep + "55"}
			if period > time.Minute {
				want = []string{"A k 5 0", "A k#max 10 360000", "R k#max …", keep + "359995"}
			}
			if d := cmp.Diff(want, got); d != "" {
				t.Errorf("%v: %s", period, d)
			}
		}
	})
}

// A period that the servers can't keep is refused before anything is done.
func TestOnceTooLong(t *testing.T) {
	virtual(t, func(w *world) {
		d := newNode()
		d.longest = 24 * time.Hour
		w.nodeServer("n0:5625", d)
		c := w.client("n0:5625")
		never := func(context.Context, *Lock) error { t.Error("it runs"); return nil }
		result, err := c.RunOnce(bg, "weekly", Every(7*24*time.Hour), never)
		wantErr(t, err, ErrInvalid, DidNotHappen)
		if result.Ran || !strings.Contains(err.Error(), "24h0m0s at most") {
			t.Errorf("it is refused with %v", err)
		}
		synctest.Wait()
		if held, _ := d.left(); held != 0 {
			t.Errorf("%d keys are held", held)
		}
		for period, why := range map[time.Duration]string{0: "a millisecond or more", 5: "give it a unit", -time.Hour: "not be below 0"} {
			_, err := c.RunOnce(bg, "weekly", Every(period), never)
			wantErr(t, err, ErrInvalid, DidNotHappen)
			if !strings.Contains(err.Error(), why) {
				t.Errorf("%v is refused with %v", period, err)
			}
		}
	})
}
