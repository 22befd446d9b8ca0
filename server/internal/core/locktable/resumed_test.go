package locktable

import (
	"bytes"
	"testing"
	"time"
)

func TestWhenAResumedLockEndsWithItsProcess(t *testing.T) {
	untie := func(x *table, by *Owner) { x.Untie(x.at(), by, keyK, 1) }
	for name, tt := range map[string]struct {
		event  func(x *table)
		exited *Owner
		left   time.Duration
	}{
		"its owner has it":              {func(*table) {}, ann, 2 * sec},
		"another has not renewed it":    {func(*table) {}, bob, 30 * sec},
		"another has renewed it":        {func(x *table) { x.keepAs(bob, 1) }, bob, 2 * sec},
		"its owner has passed it on":    {func(x *table) { x.keepAs(bob, 1) }, ann, 30 * sec},
		"its owner has it again":        {func(x *table) { x.keepAs(bob, 1); x.keepAs(ann, 1) }, ann, 2 * sec},
		"its owner has detached it":     {func(x *table) { untie(x, ann) }, ann, 30 * sec},
		"renewed after a detach":        {func(x *table) { untie(x, ann); x.keepAs(ann, 1) }, ann, 2 * sec},
		"another has detached it":       {func(x *table) { x.keepAs(bob, 1); untie(x, bob) }, bob, 30 * sec},
		"detached without a name":       {func(x *table) { x.keepAs(bob, 1); untie(x, nil) }, bob, 30 * sec},
		"a late untie of its owner":     {func(x *table) { x.keepAs(bob, 1); untie(x, ann) }, bob, 2 * sec},
		"its lease ends with the delay": {func(x *table) { x.pass(28 * sec) }, ann, 2 * sec},
		"it is a record":                {func(x *table) { x.Finish(x.at(), Keeper{Session: 1}, keyK, 1, 0, "done") }, ann, 30 * sec},
		"after a failover":              {func(x *table) { x.keepAs(bob, 1); x.Follow(x.at()); x.Promote(x.at(), 0) }, bob, 30 * sec},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTable(t)
			x.take(Acquire{Session: 1, Owner: ann})
			tt.event(x)
			before := x.holder().Until
			shortened := x.ExitResumed(x.at(), keyK, 1, tt.exited, x.clock+Time(2*sec))
			x.wantLeft(tt.left)
			wantEqual(t, "the lease is shortened", shortened, x.holder().Until < before)
		})
	}
}

func TestAResumedLockEndsNeitherInThePastNorTwice(t *testing.T) {
	x := newTable(t)
	wantEqual(t, "a free key is shortened", x.ExitResumed(x.at(), keyK, 1, ann, 0), false)
	x.take(Acquire{Session: 1, Owner: ann})
	wantEqual(t, "another token is shortened", x.ExitResumed(x.at(), keyK, 2, ann, 0), false)
	x.late(10 * sec)
	wantEqual(t, "the lock is shortened", x.ExitResumed(x.at(), keyK, 1, ann, 0), true)
	x.wantLeft(0)
	wantEqual(t, "the lock is shortened again", x.ExitResumed(x.at(), keyK, 1, ann, 0), false)
}

func TestWhoIsNamedAsTheHolderOfAResumedLock(t *testing.T) {
	x := newTable(t)
	wantNamed := func(toWaiters, toOperators string, mayBeResumed bool) {
		t.Helper()
		_, holding := x.InTheWay(keyK)
		wantEqual(t, "the name for waiters", holding.By, toWaiters)
		wantEqual(t, "the name for operators", x.holder().Owner.Client, toOperators)
		wantEqual(t, "it may be resumed", x.MayBeResumed(1), mayBeResumed)
	}
	x.take(Acquire{Session: 1, Owner: ann})
	x.keepAs(ann, 1)
	x.NoteClaim(1, "bob")
	wantNamed("ann", "ann", false)
	x.keepAs(bob, 1)
	x.NoteClaim(1, "eve")
	x.keepAs(bob, 1)
	wantNamed("ann", "ann", true)
	x.NoteClaim(1, "bob")
	x.keepAs(bob, 1)
	wantNamed("bob", "bob", false)
	x.keepAs(eve, 1)
	wantNamed("ann", "ann", true)
	x.NoteClaim(1, "eve")
	wantNamed("eve", "ann", false) // the grant stays with the account that may break it
	x.Release(x.at(), keyK, 1)
	wantEqual(t, "keepers that are left", len(x.keepers), 0)
}

func TestTheClaimsOfALifeline(t *testing.T) {
	tie := Tie([]byte(tieOf(1)))
	for name, tt := range map[string]struct {
		event func(x *table)
		want  *Owner
	}{
		"held":     {func(*table) {}, ann},
		"untied":   {func(x *table) { x.Untie(x.at(), nil, keyK, 1) }, nil},
		"a record": {func(x *table) { x.Finish(x.at(), Keeper{Session: 1}, keyK, 1, 0, "done") }, nil},
		"released": {func(x *table) { x.Release(x.at(), keyK, 1) }, nil},
		"run out":  {func(x *table) { x.late(30 * sec) }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTable(t)
			x.take(Acquire{Session: 1, Owner: ann, Nonce: named(tieOf(1) + "a")})
			x.take(Acquire{Session: 1, Owner: ann, Nonce: named(tieOf(1) + "b"), Key: []byte("other")})
			x.ask(Acquire{Session: 1, Owner: ann, Nonce: named(tieOf(1) + "c"), Wait: sec})
			claims := x.TiedGrants(tie, func(key []byte) bool { return bytes.Equal(key, keyK) })
			if len(claims) != 1 || claims[0].Token != 1 {
				t.Fatalf("the claims are %+v", claims)
			}
			tt.event(x)
			wantEqual(t, "the owner", x.TiedOwner(x.at(), claims[0]), tt.want)
		})
	}
}
