package client

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

type work = func(ctx context.Context, l *Lock) error

func TestMaxHold(t *testing.T) {
	for name, hold := range map[string]func(c *Client, fn work, opts ...AcquireOption) error{
		"Do": func(c *Client, fn work, opts ...AcquireOption) error { return c.Do(bg, "k", fn, opts...) },
		"DoAll": func(c *Client, fn work, opts ...AcquireOption) error {
			return c.DoAll(bg, []string{"k", "l"}, func(ctx context.Context, _ *Locks) error { return fn(ctx, nil) }, opts...)
		},
		"Once": func(c *Client, fn work, opts ...AcquireOption) error {
			_, err := c.RunOnce(bg, "k", Every(time.Minute), fn, opts...)
			return err
		},
		"Resume": func(c *Client, fn work, opts ...AcquireOption) error {
			l, err := c.Resume(bg, "k", 7, opts...)
			if err != nil {
				return err
			}
			return errors.Join(fn(l.Context(), l), l.Release(bg))
		},
	} {
		for ms, opts := range map[int64][]AcquireOption{15_000: nil, 25_000: {MaxHold(25 * time.Second)}} {
			virtual(t, func(w *world) {
				var log warnings
				s := w.server("a:1", obliging)
				err := hold(w.client("a:1", DefaultMaxHold(15*time.Second), log.option()), func(ctx context.Context, _ *Lock) error {
					<-ctx.Done()
					w.wantMs(name+": the loss", ms)
					time.Sleep(20 * time.Second)
					if sent := s.seen("KR"); sent[len(sent)-1].ms >= ms {
						t.Errorf("%s: sent after the loss: %v", name, sent)
					}
					return nil
				}, opts...)
				wantErr(t, err, ErrLeaseLost, Happened)
				if err == nil || !strings.Contains(err.Error(), "MaxHold") || len(s.seen("R")) == 0 {
					t.Errorf("%s: error %v, releases %v", name, err, s.seen("R"))
				}
				log.want(t, 1, "key=k max_hold=")
			})
		}
	}
}

func TestMaxHoldExemptions(t *testing.T) {
	virtual(t, func(w *world) {
		var log warnings
		w.server("a:1", obliging)
		c := w.client("a:1", DefaultMaxHold(time.Second), log.option())
		_, err := c.RunOnce(bg, "job", Every(time.Minute), func(context.Context, *Lock) error { return nil })
		wantErr(t, err, nil, Happened)
		if got := termOf(c); got != time.Minute {
			t.Errorf("the default has ended a term after %v", got)
		}
		log.want(t, 0, "MaxHold")
		if got := termOf(c, MaxHold(5*time.Second)); got != 5*time.Second {
			t.Errorf("a term of %v; want 5s", got)
		}
		for _, d := range []time.Duration{0, -time.Second, 30} {
			_, err := c.Acquire(bg, "k", MaxHold(d))
			wantErr(t, err, ErrInvalid, DidNotHappen)
			_, err = Dial(bg, "a:1", Dialer(w.net.DialContext), DefaultMaxHold(d))
			wantErr(t, err, ErrInvalid, DidNotHappen)
		}
	})
}

// termOf leads once, for a minute at most.
func termOf(c *Client, opts ...AcquireOption) time.Duration {
	began := time.Now()
	ctx, cancel := context.WithTimeout(bg, time.Minute)
	defer cancel()
	_ = c.Lead(ctx, "leader", func(ctx context.Context, _ *Lock) error { // it returns the context's error
		<-ctx.Done()
		cancel()
		return nil
	}, opts...)
	return time.Since(began)
}

func TestOnlyTheUserReleasesARevokedLock(t *testing.T) {
	for name, keep := range map[string]func(c *sconn, r request4){
		"soft break":           func(c *sconn, _ request4) { c.send("E K k not-held") },
		"answer after MaxHold": func(c *sconn, r request4) { time.AfterFunc(2*time.Second, func() { obliging(c, r) }) },
	} {
		virtual(t, func(w *world) {
			s := w.server("a:1", obliging)
			l := w.must(w.client("a:1", new(warnings).option()), "k", Renewed(), MaxHold(11*time.Second))
			s.script(keep)
			time.Sleep(25 * time.Second)
			if l.Context().Err() == nil || len(s.seen("KR")) != 1 {
				t.Errorf("%s: want a loss after one K; sent %v", name, s.seen("KR"))
			}
			s.script(obliging)
			wantErr(t, l.Release(bg), ErrLeaseLost, Happened)
		})
	}
}

func TestShrinkingLeases(t *testing.T) {
	virtual(t, func(w *world) {
		granted := time.Now()
		s := w.server("a:1", func(c *sconn, r request4) {
			if r.op == opA {
				granted = time.Now()
			}
			r.lease = max(min(30*time.Second, 50*time.Second-time.Since(granted)).Truncate(time.Millisecond), time.Millisecond)
			if r.op == opK && time.Since(granted) >= 50*time.Second {
				c.send("E K %s not-held", r.key)
				return
			}
			obliging(c, r)
		})
		c := w.client("a:1")
		<-w.must(c, "k", Renewed()).Context().Done()
		if w.ms() < 49_990 || w.ms() > 50_000 || len(s.seen("K")) > 30 {
			t.Errorf("lost at %d ms after %d keeps; want 50 s, and few keeps", w.ms(), len(s.seen("K")))
		}
		if got := termOf(c).Round(time.Second); got != 40*time.Second {
			t.Errorf("the leader is told after %v; want 10 s before the end", got)
		}
	})
}

// The servers exempt k#max from an account's max-hold, which does end a share that once keeps.
func TestOnceWithAShareProbesMaxHold(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.nodeServer("n0:5625", newNode())
		_, err := w.client("n0:5625").RunOnce(bg, "k", Every(time.Hour), func(context.Context, *Lock) error { return nil }, Share(2))
		acquires := s.seen("A")
		if err != nil || len(acquires) != 2 || !strings.HasPrefix(acquires[1].text, "A k#hold ") {
			t.Errorf("got %v after %v", err, acquires)
		}
	})
}
