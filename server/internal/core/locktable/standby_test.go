package locktable

import (
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/protocol/invariants"
)

func TestNoLeaseEndsInAFrozenShard(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1})
	x.Freeze(true)
	x.late(time.Minute)
	x.Undo(x.at(), 2, keyK, 7, Place{})
	x.wantEnded()
}

func TestAStandbyNamesNoSession(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1})
	x.Follow(x.at())
	wantEqual(t, "the session", x.holder().Session, 0)
}

// A merge offers the leases as of the moment when the shard ceased to serve.
func TestFollowingTwiceChangesNothing(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1})
	x.Follow(x.at())
	x.late(10 * sec)
	x.Follow(x.at())
	rows, _ := x.SnapshotForMerge(x.standbySince, 0, false).Next(x.at(), 10, nil)
	wantEqual(t, "the lease", rows[len(rows)-1].Lease, 30*sec)
}

func TestUnsentGrantsFailAfterAnotherNodeTookOver(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1, Nonce: named("n")})
	for _, session := range []Session{2, 3} {
		x.ask(Acquire{Session: session})
		x.ask(Acquire{Session: session, Wait: protocol.NoQueue})
		x.ask(Acquire{Session: session, Nonce: named("n")}) // granted, behind the waiter
	}
	x.Follow(x.at())
	x.FailUnsentGrants(x.at())
	x.EndSessions(x.at(), Moved, 0)
	x.wantReplies("2 moved", "2 timed out", "2 no-active", "3 moved", "3 timed out", "3 no-active")
}

func TestOnlyTestBuildsPanicAtACallInTheWrongRole(t *testing.T) {
	wantPanic := func(name string, standby bool, call func(s *Shard)) {
		defer func() { wantEqual(t, name+" panics", recover() != nil, invariants.Enabled) }()
		s := New(roomy())
		if standby {
			s.Follow(0)
		}
		call(s)
	}
	for name, call := range map[string]func(s *Shard){
		"Acquire":     func(s *Shard) { s.Acquire(0, &Acquire{Key: keyK}, Refusals{}) },
		"Release":     func(s *Shard) { s.Release(0, keyK, 1) },
		"Keep":        func(s *Shard) { s.Keep(0, Keeper{Session: 1}, keyK, 1, 0) },
		"Cancel":      func(s *Shard) { s.Cancel(0, keyK, named("n")) },
		"Finish":      func(s *Shard) { s.Finish(0, Keeper{Session: 1}, keyK, 1, 0, "done") },
		"Untie":       func(s *Shard) { s.Untie(0, nil, keyK, 1) },
		"Exit":        func(s *Shard) { s.Exit(0, Tie{}, 0, always) },
		"ExitResumed": func(s *Shard) { s.ExitResumed(0, keyK, 1, ann, 0) },
		"SoftBreak":   func(s *Shard) { s.SoftBreak(0, keyK, 1, "") },
		"Watch":       func(s *Shard) { s.Watch(0, &Watch{Key: keyK}, Refusals{}) },
		"Serve":       func(s *Shard) { s.Serve(0) },
	} {
		wantPanic(name, true, call)
	}
	wantPanic("Apply", false, func(s *Shard) { s.Apply(0, &Change{Kind: TokenSeen}) })
	wantPanic("Promote", false, func(s *Shard) { s.Promote(0, 0) })
	wantPanic("Install", false, func(s *Shard) { s.Install(New(roomy()), 0) })
	wantPanic("Install of a table that serves", true, func(s *Shard) { s.Install(New(roomy()), 0) })
}

// Another node may have told the client of the grant meanwhile.
func TestAGrantFromBeforeAPromotionIsNeverUndone(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1})
	x.Follow(x.at())
	x.Promote(x.at(), 0)
	x.Undo(x.at(), 1, keyK, 1, Place{})
	x.wantLeft(30 * sec)
	x.Release(x.at(), keyK, 1)
	wantEqual(t, "the holds that are counted", x.Stats().Hold.Count(), 0)
}
