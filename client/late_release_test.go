package client

import (
	"context"
	"errors"
	"testing"
	"time"
)

// This is the warning of a late release (SPEC.md 13.33).

const lateRelease = "the lease ended before the release"

func TestLateReleaseIsLogged(t *testing.T) {
	lease := Lease(time.Second)
	for name, acquire := range map[string]func(*Client) (func(context.Context) error, error){
		"Acquire": func(c *Client) (func(context.Context) error, error) {
			lock, err := c.Acquire(bg, "k", lease)
			return lock.Release, err
		},
		"Renew until its context ends": func(c *Client) (func(context.Context) error, error) {
			lock, err := c.Acquire(bg, "k", lease)
			ctx, cancel := context.WithTimeout(bg, time.Minute)
			defer cancel()
			lock.Renew(ctx)
			return lock.Release, err
		},
		"AcquireAll": func(c *Client) (func(context.Context) error, error) {
			locks, err := c.AcquireAll(bg, []string{"k", "l"}, lease)
			return locks.Release, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(w *world) {
				var log warnings
				s := w.server("a:1", obliging)
				c := w.client("a:1", log.option())
				ended, cancel := context.WithCancel(bg)
				cancel()
				for i, ctx := range []context.Context{bg, ended} {
					s.script(obliging)
					release, err := acquire(c)
					wantErr(t, err, nil, Happened)
					wantErr(t, release(bg), nil, Happened)
					time.Sleep(time.Minute)
					wantErr(t, release(bg), nil, Happened)
					log.want(t, i, lateRelease)

					release, err = acquire(c)
					wantErr(t, err, nil, Happened)
					time.Sleep(time.Minute)
					s.script(func(c *sconn, r request4) { c.send("E R %s not-held", r.key) })
					if release(ctx) == nil || release(bg) == nil {
						t.Error("a late release has returned no error")
					}
					log.want(t, i+1, lateRelease)
					log.want(t, i+1, "key=k lease=1s")
				}
			})
		})
	}
}

func TestLossThatABlockReturnsIsNotLogged(t *testing.T) {
	lease := Lease(time.Second)
	outlast := func(context.Context, *Lock) error {
		time.Sleep(time.Minute)
		return nil
	}
	for name, block := range map[string]func(*Client) error{
		"Do": func(c *Client) error { return c.Do(bg, "k", outlast, lease) },
		"Do with its own release": func(c *Client) error {
			return c.Do(bg, "k", func(ctx context.Context, lock *Lock) error {
				return errors.Join(outlast(ctx, lock), lock.Release(bg))
			}, lease)
		},
		"DoAll": func(c *Client) error {
			return c.DoAll(bg, []string{"k", "l"}, func(ctx context.Context, _ *Locks) error { return outlast(ctx, nil) }, lease)
		},
		"Once": func(c *Client) error {
			_, err := c.RunOnce(bg, "k", Every(time.Second), outlast, lease)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(w *world) {
				var log warnings
				w.server("a:1", func(c *sconn, r request4) {
					if r.op != opK {
						obliging(c, r)
					}
				})
				err := block(w.client("a:1", log.option()))
				if !errors.Is(err, ErrLeaseLost) {
					t.Errorf("got the error %v", err)
				}
				log.want(t, 0, lateRelease)
			})
		})
	}
}

func TestOtherEndsOfALockAreNoLateRelease(t *testing.T) {
	virtual(t, func(w *world) {
		var log warnings
		w.server("a:1", obliging)
		c := w.client("a:1", log.option())
		renewed := w.must(c, "renewed", Lease(time.Second), Renewed())
		limited := w.must(c, "limited", Lease(time.Second), Renewed(), MaxHold(2*time.Second))
		detached := w.must(c, "detached", Lease(time.Second))
		detached.Detach()
		standing := w.must(c, "standing", Lease(time.Second))
		time.Sleep(time.Minute)
		wantErr(t, standing.Release(bg), nil, Happened) // the server has counted the lease for longer
		wantErr(t, renewed.Release(bg), nil, Happened)
		wantErr(t, limited.Release(bg), ErrLeaseLost, Happened)
		wantErr(t, detached.Release(bg), nil, Happened)
		log.want(t, 1, "reached its MaxHold")
		log.want(t, 0, lateRelease)
	})
}
