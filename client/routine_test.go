package client

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// These tests are about calls during routine events (SPEC.md 13.7). Each client has the same ones.

func TestAnAnswerOfTheActiveNodeDecides(t *testing.T) {
	for _, test := range []struct {
		wait   time.Duration
		answer string
		isBusy bool
	}{{-1, "T k", true}, {time.Second, "T k held=5", true}, {time.Second, "T k", false}} {
		virtual(t, func(w *world) {
			cutOff := w.server("n0:1", refusing)
			w.server("n1:1", func(c *sconn, _ request4) { c.send("%s", test.answer) })
			c := w.client("n0:1,n1:1")
			synctest.Wait()
			_, err := c.Acquire(bg, "k", Wait(test.wait))
			wantErr(t, err, ErrTimeout, DidNotHappen)
			if errors.Is(err, ErrBusy) != test.isBusy || len(cutOff.seen("A")) != 1 {
				t.Errorf("%+v: the error is %v, and the node that is cut off read %v", test, err, cutOff.seen("A"))
			}
		})
	}
}
