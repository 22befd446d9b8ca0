package locktable

import (
	"testing"
	"time"
)

func TestLateRequestsOfItsHolderLeaveARecordAlone(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1, Nonce: named(tieOf(1)), Value: "running"})
	lease, held := x.Finish(x.at(), Keeper{Session: 1}, keyK, 1, time.Hour, "done")
	if !held || lease != time.Hour {
		t.Fatalf("the finish got %v, held: %v", lease, held)
	}
	wantEqual(t, "a keep succeeds", x.keepAs(nil, 1), false)
	x.Cancel(x.at(), keyK, named(tieOf(1)))
	x.Exit(x.at(), Tie([]byte(tieOf(1))), 0, always)
	x.wantLeft(time.Hour)
	wantEqual(t, "the value", x.holder().Value, "done")
	wantEqual(t, "a release succeeds", x.Release(x.at(), keyK, 1), true)
	x.wantEnded("1 finished")
}

func TestAnotherFinishReplacesValueAndLease(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1})
	x.Finish(x.at(), Keeper{Session: 1}, keyK, 1, time.Hour, "first")
	x.Finish(x.at(), Keeper{Session: 2}, keyK, 1, time.Minute, "second")
	x.wantLeft(time.Minute)
	wantEqual(t, "the value", x.holder().Value, "second")
	wantEqual(t, "the session", x.holder().Session, 2)
	wantEqual(t, "the holds that are counted", x.Stats().Hold.Count(), 1)
	x.wantEnded("1 finished")
}

func TestOnlyAHolderCanFinish(t *testing.T) {
	x := newTable(t)
	wantRefused := func(what string, token uint64) {
		t.Helper()
		_, held := x.Finish(x.at(), Keeper{Session: 1}, keyK, token, time.Hour, "done")
		wantEqual(t, what+" is finished", held, false)
	}
	wantRefused("a free key", 1)
	x.take(Acquire{Session: 1})
	wantRefused("another token", 2)
	x.late(30 * sec)
	wantRefused("a lease that has run out", 1)
}

func TestARecordHasTheMaxLeaseOfItsAccountAndNoMaxHold(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1})
	x.Finish(x.at(), Keeper{MaxLease: 12 * time.Minute, MaxHold: time.Minute}, keyK, 1, time.Hour, "done")
	x.wantLeft(13 * time.Minute)
}
