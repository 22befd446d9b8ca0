package locktable

import (
	"maps"
	"testing"
	"time"
)

func TestASnapshotLeavesOutWhatIsForgottenMeanwhile(t *testing.T) {
	x := newTable(t)
	for i := range 3 {
		x.Cancel(x.at(), keyK, nonceOf(i))
	}
	snapshot := x.Snapshot()
	rows, _ := snapshot.Next(x.at(), 3, nil)
	wantEqual(t, "the last row of the first portion", rows[len(rows)-1].Kind, FinishedEarlier)
	x.pass(time.Hour)
	rows, more := snapshot.Next(x.at(), 10, nil)
	if len(rows) > 0 || more {
		t.Errorf("the rest is %+v, more: %v", rows, more)
	}
}

func TestASnapshotForAMergeHasOnlyWhatEndedSinceTheSplit(t *testing.T) {
	x := newTable(t)
	x.Cancel(x.at(), keyK, named("before"))
	x.pass(2 * sec)
	x.Cancel(x.at(), keyK, named("after"))
	x.Follow(x.at())
	rows, _ := x.SnapshotForMerge(x.standbySince, Time(sec), false).Next(x.at(), 10, nil)
	if len(rows) != 2 || rows[1].Kind != FinishedEarlier || rows[1].Age != 0 {
		t.Errorf("the rows are %+v", rows)
	}
}

func TestASnapshotForAMergeHasOldGrantsOnlyOnRequest(t *testing.T) {
	x := newTable(t)
	x.mergeRows(theirGrant(7, "", 0)) // for a minute, of which a second passes
	x.pass(19 * sec)
	since := x.at()
	rows, _ := x.SnapshotForMerge(x.at(), since, false).Next(x.at(), 10, nil)
	wantEqual(t, "rows without the old grants", len(rows), 1)
	rows, _ = x.SnapshotForMerge(x.at(), since, true).Next(x.at(), 10, nil)
	if len(rows) != 2 || rows[1].Token != 7 || rows[1].Lease.Truncate(sec) != 40*sec {
		t.Errorf("the rows are %+v", rows)
	}
}

func TestASnapshotForAMergeNamesTheOldHoldersBesideANewOne(t *testing.T) {
	x := newTable(t)
	take := func(key string) { x.take(Acquire{Session: 1, Key: []byte(key), Share: 2, Lease: time.Hour}) }
	take("renewed")
	take("renewed")
	take("changed")
	x.pass(5 * sec)
	take("changed")
	x.Keep(x.at(), Keeper{Session: 1}, []byte("renewed"), 1, time.Hour)
	rows, _ := x.SnapshotForMerge(x.at(), Time(3*sec), false).Next(x.at(), 10, nil)
	leases := map[uint64]time.Duration{}
	for _, row := range rows[1:] {
		leases[row.Token] = row.Lease
	}
	if want := map[uint64]time.Duration{1: time.Hour, 3 ^ namesHolder: 0, 4: time.Hour}; !maps.Equal(leases, want) {
		t.Errorf("the leases by token are %v, want %v", leases, want)
	}
}

func TestTheRowThatNamesAHolderChangesNothing(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1, Share: 2, Lease: time.Hour})
	x.Follow(x.at())
	before := string(x.Digest(nil))
	x.Apply(x.at(), &Change{Kind: GrantKept, Key: keyK, Token: 1 ^ namesHolder})
	wantEqual(t, "the table", string(x.Digest(nil)), before)
	x.wantLeft(time.Hour)
}
