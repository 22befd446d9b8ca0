package client

import (
	"errors"
	"testing"
	"time"
)

// The cases of SPEC.md 13.25 are in examples/behaviours.
func TestRunIfFreeWaitsOnlyIfToldTo(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.nodeServer("n0:5625", newNode())
		c := w.client("n0:5625")
		w.must(c, "k", Lease(10*time.Second))
		for _, try := range []struct {
			opts []AcquireOption
			ran  bool
			ms   int64
		}{{nil, false, 0}, {[]AcquireOption{Wait(time.Second)}, false, 1000}, {[]AcquireOption{Wait(0)}, true, 10_000}} {
			ran, err := c.RunIfFree(bg, "k", noWork, try.opts...)
			if ran != try.ran || err != nil {
				t.Errorf("%v: %v, %v", try.opts, ran, err)
			}
			w.wantMs("it returned", try.ms)
		}
		s.script(refusing)
		ran, err := c.RunIfFree(bg, "k", noWork)
		if ran || !errors.Is(err, ErrNoActive) {
			t.Errorf("without an active node: %v, %v", ran, err)
		}
	})
}

func TestRunIfFreeWaitsForANodeAndNotForTheKey(t *testing.T) {
	const outage = 8 * time.Second
	for name, breakDown := range map[string]func(s *server, d *node) (mend func()){
		"a restart": func(s *server, _ *node) func() {
			s.stop()
			return s.listen
		},
		"no active node": func(s *server, d *node) func() {
			s.script(refusing)
			return func() { s.script(d.handle) }
		},
		"a lost answer": func(s *server, d *node) func() {
			s.script(func(c *sconn, r request4) {
				s.stop()
				d.handle(c, r)
			})
			return func() {
				s.script(d.handle)
				s.listen()
			}
		},
	} {
		for key, free := range map[string]bool{"free": true, "busy": false} {
			t.Run(name+"/"+key, func(t *testing.T) {
				virtual(t, func(w *world) {
					d := newNode()
					s := w.nodeServer("n0:5625", d)
					c := w.client("n0:5625", RetryFor(20*time.Second))
					w.must(c, "busy")
					time.AfterFunc(outage, breakDown(s, d))
					ran, err := c.RunIfFree(bg, key, noWork)
					late := time.Since(w.start) - outage
					if ran != free || err != nil || late < 0 || late > time.Second {
						t.Errorf("ran: %v, %v, %v after the outage", ran, err, late)
					}
				})
			})
		}
	}
}

func TestRunIfFreeGivesUpOnANodeThatAnswersOnlyPings(t *testing.T) {
	virtual(t, func(w *world) {
		d := newNode()
		s := w.nodeServer("n0:5625", d)
		s.script(func(c *sconn, r request4) {
			if r.op != opA {
				d.handle(c, r)
			}
		})
		ran, err := w.client("n0:5625").RunIfFree(bg, "k", noWork)
		if ran || !errors.Is(err, ErrTimeout) || errors.Is(err, ErrBusy) {
			t.Errorf("%v, %v", ran, err)
		}
		w.wantMs("it returned", 13_000)
	})
}

func TestRunIfFreeDoesNotWaitBehindAnOwnCall(t *testing.T) {
	virtual(t, func(w *world) {
		w.nodeServer("n0:5625", newNode())
		c := w.client("n0:5625")
		w.must(c, "k")
		for range 3 { // on both connections
			go func() { _, _ = c.Acquire(bg, "k") }() // Close ends it
			time.Sleep(time.Millisecond)
		}
		ran, err := c.RunIfFree(bg, "k", noWork)
		if ran || err != nil || w.ms() > 300 {
			t.Errorf("ran: %v, %v, at %d ms", ran, err, w.ms())
		}
	})
}

func TestErrBusyIsTheWordOfAServer(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.nodeServer("n0:5625", newNode())
		c := w.client("n0:5625")
		w.must(c, "k")
		for _, served := range []bool{true, false} {
			_, tried := c.TryAcquire(bg, "k")
			_, waited := c.Acquire(bg, "k", Wait(time.Second))
			for _, err := range []error{tried, waited} {
				if !errors.Is(err, ErrTimeout) || errors.Is(err, ErrBusy) != served {
					t.Errorf("served: %v, and the error is %v", served, err)
				}
			}
			s.script(refusing)
		}
	})
}
