package client

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/stile-lock/stile/client/internal/machine"
)

func TestTheErrorsAreThoseOfTheMachine(t *testing.T) {
	for _, pair := range [][2]error{
		{ErrTimeout, machine.ErrTimeout},
		{ErrNotHeld, machine.ErrNotHeld},
		{ErrLeaseLost, machine.ErrLeaseLost},
		{ErrAlreadyResumed, machine.ErrAlreadyResumed},
		{ErrReleased, machine.ErrReleased},
		{ErrDetached, machine.ErrDetached},
		{ErrNoConnection, machine.ErrNoConnection},
		{ErrNoActive, machine.ErrNoActive},
		{ErrUndelivered, machine.ErrUndelivered},
		{ErrClosed, machine.ErrClosed},
		{ErrTooManyCalls, machine.ErrTooManyCalls},
		{ErrInvalid, machine.ErrInvalid},
	} {
		if pair[0] != pair[1] {
			t.Errorf("the text %q must be %q", pair[0], pair[1])
		}
	}
}

func TestAnErrorCanBeComparedWithCmp(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", obliging)
		l := w.must(w.client("n0:5625"), "k", Lease(time.Second))
		time.Sleep(time.Minute)
		var want error = &Error{Op: "keep", Key: "k", Outcome: DidNotHappen, Err: ErrLeaseLost}
		diff := cmp.Diff(want, l.Keep(bg, 0))
		if diff != "" {
			t.Error(diff)
		}
	})
}

// declared is not on the heap, which a weak pointer must allow for.
var declared = &Error{Op: "keep", Outcome: DidNotHappen, Err: ErrLeaseLost}

func TestAnErrorThatAProgramDeclaresHasAMessage(t *testing.T) {
	if declared.Error() != "stile: keep: lease lost" {
		t.Error(declared)
	}
}
