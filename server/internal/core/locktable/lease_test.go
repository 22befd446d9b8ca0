package locktable

import (
	"testing"
	"time"
)

func TestRenewalsEndAtMaxHold(t *testing.T) {
	x := newTable(t)
	x.pass(time.Hour)
	x.take(Acquire{Session: 1})
	keep := func(k Keeper) time.Duration {
		lease, held := x.Keep(x.at(), k, keyK, 1, time.Minute)
		wantEqual(t, "the key is held", held, lease > 0)
		return lease
	}
	x.pass(20 * sec)
	wantEqual(t, "the lease within max-lease", keep(Keeper{MaxLease: 15 * sec}), 15*sec)
	wantEqual(t, "the lease within max-hold", keep(Keeper{MaxHold: 40 * sec}), 20*sec)
	wantEqual(t, "the lease after max-hold was lowered", keep(Keeper{MaxHold: sec}), 20*sec)
	x.pass(20*sec - ms/2)
	wantEqual(t, "the lease in the last millisecond", keep(Keeper{MaxHold: 40 * sec}), 0)
}

func TestAGrantThatAnotherSessionHasRenewedIsNeverUndone(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1})
	for _, session := range []Session{2, 1, 1} {
		x.Keep(x.at(), Keeper{Session: session}, keyK, 1, 0)
	}
	x.Undo(x.at(), 1, keyK, 1, Place{})
	x.wantLeft(30 * sec)
}

func TestAdvanceGrantsReservedKeysInPortions(t *testing.T) {
	x := newTable(t)
	x.install(Change{Kind: WaiterQueued, Key: keyK, Nonce: named("n"), Arrival: 1, Wait: Forever})
	x.Promote(x.at(), 0)
	x.ask(Acquire{Session: 2})
	x.late(ReserveFor)
	wantEqual(t, "more is due", x.Advance(x.at(), 0), true)
	x.wantReplies()
	wantEqual(t, "more is due", x.Advance(x.at(), 1), false)
	x.wantReplies("2 granted")
}
