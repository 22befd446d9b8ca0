package client

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"
)

// handles are the calls that leave the release to the program.
var handles = map[string]func(c *Client, opts ...AcquireOption) (*Lock, error){
	"Acquire":    func(c *Client, opts ...AcquireOption) (*Lock, error) { return c.Acquire(bg, "k", opts...) },
	"TryAcquire": func(c *Client, opts ...AcquireOption) (*Lock, error) { return c.TryAcquire(bg, "k", opts...) },
	"AcquireAll": func(c *Client, opts ...AcquireOption) (*Lock, error) {
		locks, err := c.AcquireAll(bg, []string{"j", "k"}, opts...)
		if err != nil {
			return nil, err
		}
		return locks.Lock("k"), locks.Lock("j").Release(bg)
	},
}

// passWithCollections lets the default lease of 30 s pass several times.
func passWithCollections() {
	for range 8 {
		time.Sleep(15 * time.Second)
		runtime.GC()
	}
}

func TestDefaultRenewal(t *testing.T) {
	ended, end := context.WithCancel(bg)
	end()
	keep := func(_ *Client, l *Lock) error { return l.Keep(bg, time.Minute) }
	keepBadLease := func(_ *Client, l *Lock) error { return l.Keep(bg, -1) }
	keepByToken := func(c *Client, l *Lock) error {
		_, _, err := c.Keep(bg, "k", l.Token(), time.Minute)
		return err
	}
	renew := func(_ *Client, l *Lock) error {
		l.Renew(ended)
		return nil
	}
	for name, test := range map[string]struct {
		opts    []AcquireOption
		then    func(c *Client, l *Lock) error
		refusal error // of then
		lasts   bool
	}{
		"no option":      {lasts: true},
		"Lease(0)":       {opts: []AcquireOption{Lease(0)}, lasts: true},
		"a lease":        {opts: []AcquireOption{Lease(30 * time.Second)}},
		"Keep":           {then: keep},
		"a refused Keep": {then: keepBadLease, refusal: ErrInvalid, lasts: true},
		"Keep by token":  {then: keepByToken},
		"Renew":          {then: renew},
		"Renewed, Keep":  {opts: []AcquireOption{Renewed()}, then: keep, lasts: true},
	} {
		for call, acquire := range handles {
			t.Run(name+"/"+call, func(t *testing.T) {
				virtual(t, func(w *world) {
					w.server("n0:5625", obliging)
					c := w.client("n0:5625")
					l, err := acquire(c, test.opts...)
					check(t, err)
					if test.then != nil {
						err = test.then(c, l)
					}
					if !errors.Is(err, test.refusal) {
						t.Fatalf("the call returns %v, want %v", err, test.refusal)
					}
					time.Sleep(5 * time.Minute)
					cause := context.Cause(l.Context())
					if (cause == nil) != test.lasts {
						t.Errorf("the cause is %v", cause)
					}
				})
			})
		}
	}
}

func TestOnlyAForgottenLockLosesItsDefaultRenewal(t *testing.T) {
	for call, acquire := range handles {
		t.Run(call, func(t *testing.T) {
			virtual(t, func(w *world) {
				w.server("n0:5625", obliging)
				var log warnings
				c := w.client("n0:5625", log.option())
				l, err := acquire(c)
				check(t, err)
				held := Lock{l.lockState} // the client doesn't count this one as the program's
				explicit := Lock{w.must(c, "explicit", Renewed()).lockState}
				passWithCollections()
				if !time.Now().Before(held.Expires()) {
					t.Error("the lock has ended while the program refers to it")
				}
				runtime.KeepAlive(l)

				passWithCollections()
				if held.Context().Err() == nil {
					t.Error("the forgotten lock is still held")
				}
				check(t, explicit.Context().Err())
				log.want(t, 1, "was never released")
			})
		})
	}
}

func TestWorkThatOnlyHasTheContextKeepsItsLocks(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", obliging)
		c := w.client("n0:5625")
		group, err := c.AcquireAll(bg, []string{"a", "b"})
		check(t, err)
		ends := map[string]<-chan struct{}{"a lock": w.must(c, "k").Context().Done(), "a group": group.Context().Done()}
		limited := w.must(c, "limited", Lease(30*time.Second)).Context()
		passWithCollections()
		for what, ended := range ends {
			select {
			case <-ended:
				t.Errorf("the context of %s has ended", what)
			default:
			}
		}
		if limited.Err() == nil {
			t.Error("a lock with a lease of its own is renewed")
		}
	})
}

func TestKeepDuringADefaultRenewalGetsItsWholeLease(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", func(c *sconn, r request4) {
			time.Sleep(100 * time.Millisecond)
			obliging(c, r)
		})
		l := w.must(w.client("n0:5625"), "k")
		time.Sleep(9950 * time.Millisecond)
		check(t, l.Keep(bg, time.Hour))
		left := time.Until(l.Expires())
		if left < 59*time.Minute {
			t.Errorf("%v are left", left)
		}
	})
}
