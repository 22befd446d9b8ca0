package locktable

import (
	"testing"
	"time"
)

// A promotion extends the leases without telling the standbys. If a client then learns the
// new end of its lease, the standbys must learn it as well: else a second failover could
// end the lease too early.
func TestRepeatAfterAPromotionIsRecorded(t *testing.T) {
	s := New(Config{
		DefaultLease: time.Minute, MaxLease: time.Hour, ReattachGrace: time.Second,
		RememberFinished: 10 * time.Second, MaxFinished: 100, MaxWaitersPerKey: 100, Record: true,
		NextToken: func() (uint64, bool) { return 100, true },
	})
	nonce := MakeNonce([]byte("n"))
	s.Follow(0)
	s.Apply(0, &Change{Kind: GrantMade, Key: []byte("k"), Token: 7, Nonce: nonce, Lease: 10 * time.Second})
	s.Promote(0, 2*time.Second)
	s.Changes()
	s.Acquire(0, &Acquire{Session: 1, Key: []byte("k"), Nonce: nonce}, Refusals{})
	effects, changes := s.Effects(), s.Changes()
	const longer = 2*time.Second + 10*time.Millisecond // the gap, and a thousandth of the lease
	if len(effects) != 1 || effects[0].Token != 7 || effects[0].Lease != 10*time.Second+longer {
		t.Fatalf("got %+v", effects)
	}
	if len(changes) != 1 || changes[0].Kind != GrantKept || changes[0].Token != 7 || changes[0].Lease != effects[0].Lease {
		t.Errorf("recorded %+v, the reply has %v", changes, effects[0].Lease)
	}
}

// Clients wait 5 s for the key of a periodic job, so failovers must not add that much to its lease.
func TestFailoversHardlyExtendLongLeases(t *testing.T) {
	for _, lease := range []time.Duration{time.Minute, time.Hour, 24 * time.Hour, 744 * time.Hour} {
		left := lease
		for range 20 {
			s := New(roomy())
			s.Follow(0)
			s.Apply(0, &Change{Kind: GrantMade, Key: []byte("k"), Token: 7, Lease: left})
			s.Promote(0, 0)
			held, _, _ := s.Look([]byte("k"), 0)
			left = time.Duration(held.Until)
		}
		if left <= lease || left > lease+2*time.Second {
			t.Errorf("after 20 failovers a lease of %v lasts %v", lease, left)
		}
	}
}

// A promotion costs the same for any number of leases: it changes none of them.
func TestPromotionChangesNoLease(t *testing.T) {
	s := New(roomy())
	s.Follow(0)
	for i := range 1000 {
		s.Apply(0, &Change{Kind: GrantMade, Key: keyOf(i), Token: uint64(i + 1), Lease: time.Duration(1+i) * time.Second})
	}
	before := make(map[*grant]grant)
	deadline := func(g *grant) Time { return s.leases.at(int(g.leaseSlot)).deadline() }
	deadlines := make(map[*grant]Time)
	for g := range s.allGrants() {
		before[g], deadlines[g] = *g, deadline(g)
	}
	s.Promote(0, time.Minute)
	s.Follow(0)
	s.Promote(0, time.Minute)
	for g, was := range before {
		if got := *g; deadline(g) != deadlines[g] || got.term != was.term || got.holder != was.holder {
			t.Fatalf("the lease of %s has changed", s.keyOfGrant(g))
		}
	}
	if got, want := s.Next(), Time(2*time.Minute+time.Second+time.Millisecond); got != want {
		t.Errorf("the first lease ends at %v, want %v", time.Duration(got), time.Duration(want))
	}
}
