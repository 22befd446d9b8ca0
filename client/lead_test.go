package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// Three candidates lead one after the other, each with a greater token.
func TestLeadInTurns(t *testing.T) {
	virtual(t, func(w *world) {
		w.nodeServer("n0:5625", newNode())
		ctx, stop := context.WithCancel(bg)
		var mu sync.Mutex
		var order []int
		leads, last := 0, uint64(0)
		var all sync.WaitGroup
		for i := range 3 {
			c := w.client("n0:5625")
			all.Go(func() {
				err := c.Lead(ctx, "leader", func(ctx context.Context, term *Lock) error {
					mu.Lock()
					order = append(order, i)
					leads++
					if leads != 1 || term.Token() <= last {
						t.Errorf("%d lead, token %d after %d", leads, term.Token(), last)
					}
					last = term.Token()
					mu.Unlock()
					defer func() { mu.Lock(); leads--; mu.Unlock() }()
					select {
					case <-time.After(time.Minute):
						return nil
					case <-ctx.Done():
						return ctx.Err()
					}
				})
				wantErr(t, err, context.Canceled, DidNotHappen)
			})
			synctest.Wait()
		}
		time.Sleep(6*time.Minute + time.Second)
		stop()
		all.Wait()
		if d := cmp.Diff([]int{0, 1, 2, 0, 1, 2, 0}, order); d != "" {
			t.Error(d)
		}
	})
}

// A leader that is cut off stops before another one can begin, and leads again
// when it has come back.
func TestLeaderStopsInTime(t *testing.T) {
	virtual(t, func(w *world) {
		d := newNode()
		s := w.nodeServer("n0:5625", d)
		c := w.client("n0:5625")
		ctx, stop := context.WithCancel(bg)
		defer stop()
		ended := make(chan error, 2)
		go c.Lead(ctx, "leader", func(ctx context.Context, _ *Lock) error {
			<-ctx.Done()
			ended <- context.Cause(ctx)
			return nil
		}, Lease(30*time.Second))
		time.Sleep(15 * time.Second) // it was renewed at 10 s
		s.stop()
		if err := <-ended; !errors.Is(err, ErrLeaseLost) {
			t.Errorf("the cause is %v", err)
		}
		w.wantMs("the leader stopped", 29_700)
		if held, _ := d.left(); held != 1 {
			t.Error("the lease has ended before the leader did")
		}
		s.listen()
		time.Sleep(20 * time.Second)
		if held, _ := d.left(); held != 1 || len(ended) != 0 {
			t.Error("it does not lead again")
		}
	})
}

// What fails at once is tried less and less often, and soon again after a long
// term.
func TestLeadPauses(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", obliging)
		c := w.client("n0:5625")
		ctx, stop := context.WithCancel(bg)
		defer stop()
		var terms []int64
		c.Lead(ctx, "leader", func(context.Context, *Lock) error {
			terms = append(terms, w.ms())
			switch len(terms) {
			case 12:
				time.Sleep(time.Minute)
			case 14:
				stop()
			}
			return errors.New("can't lead")
		})
		var pauses []int64
		for i, at := range terms[1:] {
			pauses = append(pauses, at-terms[i])
		}
		want := []int64{100, 200, 400, 800, 1600, 3200, 6400, 12800, 25600, 30000, 30000, 60100, 200}
		if !slices.Equal(pauses, want) {
			t.Errorf("the terms began %v ms apart, want %v", pauses, want)
		}
	})
}

// Lead outlasts the servers, and ends when no later try can succeed.
func TestLeadWithoutServers(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:5625", obliging)
		s.refuse()
		c := w.client("n0:5625")
		led := make(chan bool)
		result := make(chan error)
		go func() {
			result <- c.Lead(bg, "leader", func(ctx context.Context, _ *Lock) error {
				led <- true
				<-ctx.Done()
				return ctx.Err()
			})
		}()
		time.Sleep(time.Minute)
		s.listen()
		back := w.ms()
		if <-led; w.ms() > back+3000 {
			t.Errorf("it leads %d ms after a server came back", w.ms()-back)
		}
		c.Close()
		if err := <-result; !errors.Is(err, ErrClosed) {
			t.Errorf("after Close, Lead returned %v", err)
		}
		never := func(context.Context, *Lock) error { t.Error("it leads"); return nil }
		wantErr(t, w.client("n0:5625").Lead(bg, "no key", never), ErrBadKey, DidNotHappen)
		wantErr(t, w.client("n0:5625").Lead(bg, "leader", never, Lease(5)), ErrInvalid, DidNotHappen)
	})
}
