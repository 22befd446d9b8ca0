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

func TestReasonOfALostLeaseIsTheErrorItself(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", obliging)
		l := w.must(w.client("n0:5625"), "k", Lease(time.Second))
		time.Sleep(time.Minute)
		want := &Error{Op: "keep", Key: "k", Outcome: DidNotHappen, Err: ErrLeaseLost, lostLease: time.Second}
		diff := cmp.Diff(want, l.Keep(bg, 0), cmp.AllowUnexported(Error{}))
		if diff != "" {
			t.Error(diff)
		}
	})
}

func TestAnErrorThatAProgramDeclaresHasAMessage(t *testing.T) {
	declared := &Error{Op: "keep", Outcome: DidNotHappen, Err: ErrLeaseLost}
	if declared.Error() != "stile: keep: lease lost" {
		t.Error(declared)
	}
}
