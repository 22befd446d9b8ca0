package locktable

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// A loader makes the table that Apply makes, and its leases end in the same order.
func TestLoaderAgreesWithApply(t *testing.T) {
	for _, count := range []int{0, 1, 2, 6, readAheadFor, readAheadFor + 1, 3000} {
		random := rand.New(rand.NewPCG(1, uint64(count)))
		applied, loaded := New(roomy()), New(roomy())
		applied.Follow(0)
		loaded.Follow(0)
		loaded.hashMask = 0xF00000FF // many keys have one hash
		loader := loaded.Load(func() Time { return 0 })
		var key, owner []byte // reused, as the reader of the files does
		for step := range count {
			n := random.IntN(1 + count/5)
			key, owner = append(key[:0], keyOf(n/2)...), append(append(owner[:0], "account "...), keyOf(n)...)
			kinds := []ChangeKind{GrantMade, GrantMade, GrantKept, GrantKept, GrantEnded, WaiterQueued, LeasesExtended}
			c := Change{
				Kind: kinds[random.IntN(min(1+step, len(kinds)))], Key: key, Token: uint64(1 + n), Share: uint16(n / 2 % 2 * 2),
				Nonce: nonceOf(n), Owner: owner, Lease: time.Duration(random.IntN(50)) * time.Second, Wait: Forever, Arrival: uint64(step),
			}
			applied.Apply(0, &c)
			loader.Add(&c)
		}
		loader.End()
		wantEqual(t, "the table", string(loaded.Digest(nil)), string(applied.Digest(nil)))
		got, want := endsOfLeases(loaded), endsOfLeases(applied)
		if !slices.Equal(got, want) {
			t.Errorf("after %d changes the leases end as %v, want %v", count, got, want)
		}
	}
}

type endOfLease struct {
	token uint64
	at    Time
	by    string
}

// endsOfLeases removes all leases, in the order of the heap.
func endsOfLeases(s *Shard) (all []endOfLease) {
	for s.leases.len() > 0 {
		g := s.leases.first()
		all = append(all, endOfLease{g.token, s.ends(g), s.ownerOfGrant(g).Client})
		s.finishGrant(g, true)
	}
	return all
}

// Sorting the leases at each stored renewal would take most of a start.
func TestLoaderMovesNoLeaseBeforeItsEnd(t *testing.T) {
	const locks = 4 * readAheadFor
	s := New(roomy())
	s.Follow(0)
	loader := s.Load(func() Time { return 0 })
	for _, kind := range []ChangeKind{GrantMade, GrantKept} {
		for i := range locks {
			loader.Add(&Change{Kind: kind, Key: keyOf(i), Token: uint64(1 + i), Lease: time.Duration(int(kind)*locks-i) * time.Second})
		}
	}
	for i := range locks {
		wantEqual(t, "the slot", int(s.peek(keyOf(i)).first.leaseSlot), i)
	}
	loader.End()
	wantEqual(t, "the first lease", s.leases.first().token, locks)
}
