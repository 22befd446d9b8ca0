package client

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

// A program may forgive ErrUndelivered, so that error must mean that the work was done under its lock (SPEC.md 13.32).
func TestAnOutageDoesNotHideALoss(t *testing.T) {
	const lease = 10 * time.Second
	errWork := errors.New("the work has failed")
	block := func(work func()) func(context.Context, *Lock) error {
		return func(context.Context, *Lock) error {
			work()
			return nil
		}
	}
	release := func(opts ...AcquireOption) func(*world, *Client, func()) error {
		return func(w *world, c *Client, work func()) error {
			l := w.must(c, "k", opts...)
			work()
			return l.Release(bg)
		}
	}
	for name, call := range map[string]func(w *world, c *Client, work func()) error{
		"Do": func(_ *world, c *Client, work func()) error { return c.Do(bg, "k", block(work), Lease(lease)) },
		"Do with MaxHold": func(_ *world, c *Client, work func()) error {
			return c.Do(bg, "k", block(work), Lease(time.Hour), MaxHold(lease))
		},
		"RunIfFree": func(_ *world, c *Client, work func()) error {
			_, err := c.RunIfFree(bg, "k", block(work), Lease(lease))
			return err
		},
		"DoAll": func(_ *world, c *Client, work func()) error {
			return c.DoAll(bg, []string{"a", "b"}, func(ctx context.Context, locks *Locks) error {
				err := locks.Lock("a").Keep(ctx, time.Hour) // so that only one of the locks is lost
				work()
				return err
			}, Lease(lease))
		},
		"a failing RunOnce": func(_ *world, c *Client, work func()) error {
			_, err := c.RunOnce(bg, "k", Every(time.Minute), func(context.Context, *Lock) error {
				work()
				return errWork
			}, Lease(lease))
			return err
		},
		"Release":                   release(Lease(lease)),
		"Release of a renewed lock": release(Lease(lease), Renewed()),
	} {
		// The second lease ends during the release, and so after the work.
		for takes, want := range map[time.Duration]error{time.Second: ErrUndelivered, 8 * time.Second: ErrUndelivered, 11 * time.Second: ErrLeaseLost} {
			virtual(t, func(w *world) {
				s := w.nodeServer("n0:5625", newNode(), values)
				err := call(w, w.client("n0:5625"), func() {
					s.stop()
					time.Sleep(takes)
				})
				isOnlyThat := errors.Is(err, want) && errors.Is(err, ErrUndelivered) != errors.Is(err, ErrNotHeld)
				if !isOnlyThat || !strings.Contains(err.Error(), "n0:5625: ") {
					t.Errorf("%s, with work of %v: the error is %v; want only %v, with the address", name, takes, err, want)
				}
			})
		}
	}
}
