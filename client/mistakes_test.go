package client

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

// These are the messages of SPEC.md 13.33.

const shortened = "shortened the lease"

// withMaxLease is a server that grants an hour at most.
func withMaxLease(c *sconn, r request4) {
	r.lease = min(r.lease, time.Hour)
	obliging(c, r)
}

func TestShortenedLeaseIsLogged(t *testing.T) {
	const asked = 300 * time.Hour
	for name, call := range map[string]func(w *world, c *Client) error{
		"Do": func(_ *world, c *Client) error {
			return c.Do(bg, "k", func(context.Context, *Lock) error { return nil }, Lease(asked))
		},
		"DoAll": func(_ *world, c *Client) error {
			return c.DoAll(bg, []string{"k", "l"}, func(context.Context, *Locks) error { return nil }, Lease(asked))
		},
		"Keep": func(w *world, c *Client) error { return w.must(c, "k").Keep(bg, asked) },
		"Resume": func(_ *world, c *Client) error {
			_, err := c.Resume(bg, "k", nextToken(), Lease(asked))
			return err
		},
		"Keep after Resume": func(_ *world, c *Client) error {
			lock, err := c.Resume(bg, "k", nextToken(), Lease(time.Minute))
			if err != nil {
				return err
			}
			return lock.Keep(bg, asked)
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(w *world) {
				var log warnings
				w.server("a:1", withMaxLease)
				c := w.client("a:1", log.option())
				wantErr(t, call(w, c), nil, Happened)
				wantErr(t, call(w, c), nil, Happened)
				log.want(t, 1, shortened)
				log.want(t, 1, "key=k asked=300h0m0s granted=1h0m0s")
			})
		})
	}
}

func TestShortenedLeasesAreLoggedTenTimes(t *testing.T) {
	virtual(t, func(w *world) {
		var log warnings
		w.server("a:1", withMaxLease)
		c := w.client("a:1", log.option())
		for hours := range time.Duration(20) {
			w.must(c, "k", Lease((hours+2)*time.Hour))
		}
		log.want(t, 10, shortened)
	})
}

func TestOnlyTheUsersLeaseCountsAsShortened(t *testing.T) {
	virtual(t, func(w *world) {
		var log warnings
		s := w.server("a:1", withMaxLease)
		c := w.client("a:1", log.option())
		w.must(c, "k", Lease(time.Hour))
		_, err := c.RunOnce(bg, "job", Every(2*time.Hour), func(context.Context, *Lock) error { return nil })
		wantErr(t, err, ErrInvalid, DidNotHappen)

		// The grant is 800 ms on its way, and each renewal gets less than it asks for.
		s.script(func(c *sconn, r request4) {
			if r.op == opA {
				time.Sleep(800 * time.Millisecond)
				r.lease -= 800 * time.Millisecond
			} else {
				r.lease /= 2
			}
			obliging(c, r)
		})
		err = c.Do(bg, "late", func(context.Context, *Lock) error {
			time.Sleep(10 * time.Second)
			return nil
		}, Lease(10*time.Second))
		wantErr(t, err, nil, Happened)
		log.want(t, 0, shortened)
	})
}

func TestLeaseThatRanOutIsNamed(t *testing.T) {
	for name, onRelease := range map[string]func(*sconn, request4){
		"released": obliging,
		"not-held": func(c *sconn, r request4) { c.send("E R %s not-held", r.key) },
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(w *world) {
				s := w.server("a:1", obliging)
				lock := w.must(w.client("a:1"), "k", Lease(30*time.Millisecond))
				s.script(onRelease)
				time.Sleep(time.Second)
				for _, err := range []error{lock.Keep(bg, 0), lock.Release(bg)} {
					e, isOurs := errors.AsType[*Error](err)
					if !isOurs || !strings.HasSuffix(e.Error(), `"k": lease lost (the lease was 30ms)`) {
						t.Fatalf("got the error %v", err)
					}
					if e.Err != ErrLeaseLost { //nolint:errorlint // programs may compare it so
						t.Errorf("the reason is %v, and not ErrLeaseLost itself", e.Err)
					}
				}
			})
		})
	}
}

func TestLeaseIsNamedAsTheUserHasSetIt(t *testing.T) {
	wantLength := func(t *testing.T, err error, length string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "(the lease was "+length+")") {
			t.Errorf("got the error %v, want the length %s", err, length)
		}
	}
	outlast := func(context.Context, *Lock) error {
		time.Sleep(30 * time.Second)
		return nil
	}
	virtual(t, func(w *world) {
		s := w.server("a:1", obliging)
		c := w.client("a:1")
		lock := w.must(c, "kept", Lease(time.Minute))
		wantErr(t, lock.Keep(bg, time.Second), nil, Happened)
		time.Sleep(2 * time.Second)
		wantLength(t, lock.Keep(bg, 0), "1s")

		// This is an account's max-hold of 15 s.
		var holdEnds time.Time
		s.script(func(c *sconn, r request4) {
			if r.op == opA {
				holdEnds = time.Now().Add(15 * time.Second)
			}
			r.lease = max(min(r.lease, time.Until(holdEnds)), time.Millisecond)
			if r.op != opK || r.lease > time.Second {
				obliging(c, r)
			}
		})
		wantLength(t, c.Do(bg, "block", outlast, Lease(10*time.Second)), "10s")
		_, err := c.RunOnce(bg, "job", Every(time.Minute), outlast, Lease(10*time.Second))
		wantLength(t, err, "10s")
	})
}

func TestOnceNamesALeaseThatRanOutBeforeItsRecord(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.nodeServer("n0:5625", newNode(), values)
		_, err := w.client("n0:5625").RunOnce(bg, "k", Every(time.Minute), func(ctx context.Context, _ *Lock) error {
			s.script(silent)
			<-ctx.Done()
			return nil
		}, Lease(time.Second))
		if err == nil || !strings.Contains(err.Error(), "(the lease was 1s)") {
			t.Errorf("got the error %v", err)
		}
	})
}

func TestMaxHoldIsNoLeaseThatRanOut(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("a:1", obliging)
		err := w.client("a:1").Do(bg, "k", func(context.Context, *Lock) error {
			time.Sleep(time.Minute)
			return nil
		}, Lease(10*time.Second), MaxHold(time.Second))
		if !errors.Is(err, ErrLeaseLost) || strings.Contains(err.Error(), "the lease was") {
			t.Errorf("got the error %v", err)
		}
	})
}

func TestHTTPPortIsNamed(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("a:1", obliging, func(s *server) {
			s.hello = func(c *sconn, _ string) bool {
				c.send("HTTP/1.1 400 Bad Request\r")
				return true
			}
		})
		var log warnings
		_, err := w.client("a:1", RetryFor(5*time.Second), log.option()).Acquire(bg, "k")
		log.want(t, 2, "speaks HTTP") // once for each connection
		wantErr(t, err, ErrNoConnection, DidNotHappen)
		if err == nil || !strings.Contains(err.Error(), "a:1: reset: the server speaks HTTP, like a node's admin port") {
			t.Errorf("got the error %v", err)
		}
	})
}
