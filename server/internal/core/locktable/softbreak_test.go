package locktable

import (
	"strings"
	"testing"
	"time"
)

func TestASoftBreakRefusesRenewalsAndWaitsForTheHolder(t *testing.T) {
	for name, end := range map[string]func(x *table){
		"a release":            func(x *table) { x.Release(x.at(), keyK, 1) },
		"the end of the lease": func(x *table) { x.pass(30 * sec) },
	} {
		t.Run(name, func(t *testing.T) {
			x := newTable(t)
			x.take(Acquire{Session: 1})
			x.ask(Acquire{Session: 2})
			for _, by := range []string{"ann", "bob"} {
				holder, next := x.SoftBreak(x.at(), keyK, 1, by)
				wantEqual(t, "the holder and the next one", [2]uint64{holder, next}, [2]uint64{1, 0})
			}
			wantEqual(t, "a keep succeeds", x.keepAs(nil, 1), false)
			wantEqual(t, "operators see the break", x.holder().SoftBroken, true)
			x.wantLeft(30 * sec)
			x.wantReplies()

			end(x)
			x.wantReplies("2 granted")
			x.wantEnded("1 broken by ann")
			wantEqual(t, "the next holder's keep succeeds", x.keepAs(nil, 2), true)
			wantEqual(t, "names that are kept", len(x.softBrokenBy), 0)
		})
	}
}

func TestASoftBreakOfWhatIsNotHeld(t *testing.T) {
	x := newTable(t)
	holder, _ := x.SoftBreak(x.at(), keyK, 1, "ann")
	wantEqual(t, "the holder of a free key", holder, 0)

	x.take(Acquire{Session: 1})
	holder, _ = x.SoftBreak(x.at(), keyK, 7, "ann")
	wantEqual(t, "the holder under another token", holder, 1)
	wantEqual(t, "that holder is broken", x.holder().SoftBroken, false)

	x.late(30 * sec)
	holder, _ = x.SoftBreak(x.at(), keyK, 1, "ann")
	wantEqual(t, "the holder after its lease", holder, 0)
	x.wantEnded("1 expired")
}

func TestTheNameOfASoftBreakFitsAChange(t *testing.T) {
	long := strings.Repeat("n", MaxLabel)
	for by, want := range map[string]string{"": "?", long + "more": long} {
		x := newTable(t)
		x.take(Acquire{Session: 1})
		x.SoftBreak(x.at(), keyK, 1, by)
		x.Release(x.at(), keyK, 1)
		x.wantEnded("1 broken by " + want)
	}
}

func TestAHardBreakAfterASoftOneHasItsOwnName(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1})
	x.SoftBreak(x.at(), keyK, 1, "ann")
	x.Break(x.at(), keyK, 1, "bob")
	x.wantEnded("1 broken by bob")
}

func TestASoftBreakEndsARecordAtOnce(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1})
	x.Finish(x.at(), Keeper{Session: 1}, keyK, 1, time.Hour, "done")
	x.ask(Acquire{Session: 2})
	_, next := x.SoftBreak(x.at(), keyK, 1, "ann")
	wantEqual(t, "the next token", next, 2)
	x.wantEnded("1 finished", "1 broken by ann")
}

func TestAHolderMayFinishAfterASoftBreak(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1})
	x.SoftBreak(x.at(), keyK, 1, "ann")
	x.Finish(x.at(), Keeper{Session: 1}, keyK, 1, time.Hour, "done")
	wantEqual(t, "operators see a break", x.holder().SoftBroken, false)
	x.pass(time.Hour)
	x.wantEnded("1 finished")
}

// The waiter that an undone grant becomes would get the key again, and the break would be lost.
func TestASoftBrokenGrantIsNotUndone(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1, Nonce: named("n")})
	x.SoftBreak(x.at(), keyK, 1, "ann")
	x.Undo(x.at(), 1, keyK, 1, Place{until: Never})
	x.wantLeft(30 * sec)
}
