package locktable

import (
	"testing"
	"time"
)

func TestAStandbyExtendsAllLeases(t *testing.T) {
	x := newTable(t)
	x.install(Change{Kind: GrantMade, Key: keyK, Token: 1, Lease: sec})
	x.Apply(x.at(), &Change{Kind: LeasesExtended, Lease: 2 * sec})
	x.wantLeft(3*sec + ms)
}

func TestTheGreaterAgeOfAGrantCounts(t *testing.T) {
	var rows []Change
	for _, age := range []time.Duration{sec, time.Minute, 2 * sec} {
		rows = append(rows, Change{Kind: GrantMade, Key: keyK, Token: 1, Lease: sec, Age: age})
	}
	x := newTable(t)
	x.install(rows...)
	wantEqual(t, "the time of the grant", x.holder().Since, Time(-time.Minute))
}

func TestAStandbyIgnoresWhatItCannotPlace(t *testing.T) {
	x := newTable(t)
	for _, kind := range []ChangeKind{GrantKept, GrantEnded, GrantUndone, GrantUntied, GrantRevoked, WaiterQueued, WaiterLeft} {
		x.install(Change{Kind: kind, Key: keyK, Token: 1, Wait: Forever})
		nothingLeft(t, x.Shard)
	}
}
