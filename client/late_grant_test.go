package client

import (
	"context"
	"sync/atomic"
	"testing"
	"time"
)

// unnoticed is a context whose end wakes nobody, as for a caller that is reading its own answer.
type unnoticed struct {
	context.Context
	hasEnded atomic.Bool
}

func (c *unnoticed) Err() error {
	if c.hasEnded.Load() {
		return context.Canceled
	}
	return nil
}

func TestAGrantAfterTheEndOfTheContextIsGivenBack(t *testing.T) {
	work := func(context.Context, *Lock) error { t.Error("the work has begun"); return nil }
	keys := []string{"a", "b"}
	for name, call := range map[string]func(ctx context.Context, c *Client) error{
		"Acquire":    func(ctx context.Context, c *Client) error { _, err := c.Acquire(ctx, "k"); return err },
		"TryAcquire": func(ctx context.Context, c *Client) error { _, err := c.TryAcquire(ctx, "k"); return err },
		"AcquireAll": func(ctx context.Context, c *Client) error { _, err := c.AcquireAll(ctx, keys); return err },
		"Do":         func(ctx context.Context, c *Client) error { return c.Do(ctx, "k", work) },
		"DoAll": func(ctx context.Context, c *Client) error {
			return c.DoAll(ctx, keys, func(ctx context.Context, _ *Locks) error { return work(ctx, nil) })
		},
		"RunIfFree": func(ctx context.Context, c *Client) error { _, err := c.RunIfFree(ctx, "k", work); return err },
		"RunOnce": func(ctx context.Context, c *Client) error {
			_, err := c.RunOnce(ctx, "k", Every(time.Minute), work)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(w *world) {
				ctx := &unnoticed{Context: bg}
				d := newNode()
				w.server("n0:5625", func(c *sconn, r request4) {
					ctx.hasEnded.CompareAndSwap(false, r.op == opA)
					d.handle(c, r)
				}, values)
				wantErr(w.t, call(ctx, w.client("n0:5625")), context.Canceled, MayHaveHappened)
				time.Sleep(time.Millisecond)
				held, _ := d.left()
				if held > 0 {
					w.t.Errorf("%d keys stay held", held)
				}
			})
		})
	}
}

// closingContext ends between the grant and the return of its call, and the program closes the client at once.
type closingContext struct {
	unnoticed
	c *Client
}

func (c *closingContext) Err() error {
	err := c.unnoticed.Err()
	if err != nil {
		_ = c.c.Close() // always nil
	}
	return err
}

func TestAClosedClientGivesBackAGrantAfterTheEndOfTheContext(t *testing.T) {
	for _, keys := range [][]string{{"a"}, {"a", "b"}} {
		virtual(t, func(w *world) {
			ctx := &closingContext{unnoticed: unnoticed{Context: bg}}
			d := newNode()
			w.server("n0:5625", func(c *sconn, r request4) {
				ctx.hasEnded.CompareAndSwap(false, r.op == opA)
				d.handle(c, r)
			}, values)
			ctx.c = w.client("n0:5625")
			_, err := ctx.c.AcquireAll(ctx, keys)
			wantErr(w.t, err, context.Canceled, MayHaveHappened)
			held, _ := d.left()
			if held > 0 {
				w.t.Errorf("%d keys stay held", held)
			}
		})
	}
}
