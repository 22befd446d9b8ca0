package locktable

import (
	"fmt"
	"testing"
	"time"
)

func TestAStandbyExtendsAllLeases(t *testing.T) {
	x := newTable(t)
	x.install(Change{Kind: GrantMade, Key: keyK, Token: 1, Lease: sec})
	x.Apply(x.at(), &Change{Kind: LeasesExtended, Lease: 2 * sec})
	x.wantLeft(3*sec + ms)
}

func TestApplyAllKeepsTheOrderOfTheChanges(t *testing.T) {
	x := newTable(t)
	x.install()
	var changes []*Change
	const last = 2 * readAheadFor
	for token := uint64(1); token <= last; token++ {
		changes = append(changes,
			&Change{Kind: TokenSeen, Token: token},
			&Change{Kind: GrantMade, Key: keyK, Token: token, Nonce: MakeNonce(fmt.Append(nil, "n", token)), Lease: sec},
			&Change{Kind: GrantEnded, Key: keyK, Token: token},
		)
	}
	now := x.at()
	x.ApplyAll(now, changes[:len(changes)-1])
	wantEqual(t, "the token of the holder", x.Holders(keyK, 1)[0].Token, last)
	x.ApplyAll(now, changes[len(changes)-1:])
	wantEqual(t, "the held keys", x.Held(), 0)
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
	for _, kind := range []ChangeKind{GrantKept, GrantEnded, GrantUndone, GrantUntied, GrantSoftBroken, WaiterQueued, WaiterLeft} {
		x.install(Change{Kind: kind, Key: keyK, Token: 1, Wait: Forever})
		nothingLeft(t, x.Shard)
	}
}
