package locktable

import (
	"slices"
	"testing"

	"github.com/stile-lock/stile/protocol"
)

func (x *table) wantUse(o *Owner, held, waiting int) {
	x.t.Helper()
	x.at()
	if use := x.Uses()[o.Number]; use.Held != held || use.Waiting != waiting {
		x.t.Errorf("account %s uses %+v, want %d held and %d waiting", o.Account, use, held, waiting)
	}
}

func TestWhatCountsForAnAccount(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1, Owner: eve})
	x.ask(Acquire{Session: 2, Owner: ann})
	x.ask(Acquire{Session: 2, Owner: ann, Wait: protocol.NoQueue}) // its reply waits
	x.watch(3, bob)
	x.wantUse(eve, 1, 0)
	x.wantUse(ann, 0, 3)

	x.late(sec)
	x.Release(x.at(), keyK, 1)
	x.pass(0)
	x.wantUse(eve, 0, 0)
	x.wantUse(ann, 1, 0)
	wantEqual(t, "the grants", x.Uses()[ann.Number].Grants, 1)
	wantEqual(t, "their waits", x.Uses()[ann.Number].Waited, sec)
}

func TestEachChangedAccountIsToldOnce(t *testing.T) {
	x := newTable(t)
	wantChanged := func(want ...int) {
		t.Helper()
		if got := x.ChangedUses(); !slices.Equal(got, want) {
			t.Errorf("the accounts %v have changed, want %v", got, want)
		}
	}
	x.take(Acquire{Session: 1, Owner: eve})
	x.ask(Acquire{Session: 2, Owner: ann})
	x.ask(Acquire{Session: 3, Owner: bob})
	wantChanged(eve.Number, ann.Number)
	wantChanged()
	x.Drop(x.at(), 3)
	wantChanged(ann.Number)
}

func TestASnapshotReplacesTheCountsButNotTheRequestsOnHold(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1, Owner: ann})
	x.ask(Acquire{Session: 2, Owner: ann, Value: "of the waiter"})
	x.watch(3, ann)
	x.install(Change{Kind: GrantMade, Key: []byte("other"), Token: 9, Lease: sec, Owner: eve.label})
	x.wantUse(ann, 0, 2)
	x.wantUse(eve, 1, 0)

	x.Promote(x.at(), 0)
	x.Serve(x.at())
	wantEqual(t, "the value", x.holder().Value, "of the waiter")
}
