package locktable

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

func tieOf(process int) string { return fmt.Sprintf("exit-%016d", process) }

func always(*Owner, []byte) bool { return true }

// Whatever has come and gone in the list of a tie, an exit finds exactly the grants that are still tied.
func TestAnExitFindsItsGrants(t *testing.T) {
	s, rng := New(roomy()), rand.New(rand.NewPCG(1, 1))
	tiedTo := map[uint64]int{} // by token
	key := func(token uint64) []byte { return fmt.Append(nil, "k", token) }
	for token := uint64(1); token < 3000; token++ {
		tiedTo[token] = rng.IntN(3)
		nonce := tieOf(tiedTo[token]) + strings.Repeat("x", rng.IntN(12))
		s.Acquire(0, &Acquire{Session: 1, Key: key(token), Lease: time.Minute, Nonce: MakeNonce([]byte(nonce))}, Refusals{})
		s.Effects()
		switch recent, choice := token-rng.Uint64N(min(token, 10)), rng.IntN(20); {
		case choice < 10:
			s.Release(0, key(recent), recent)
			delete(tiedTo, recent)
		case choice < 14:
			s.Untie(0, nil, key(recent), recent)
			delete(tiedTo, recent)
		case choice == 19:
			process := rng.IntN(3)
			shortened := s.Exit(0, Tie([]byte(tieOf(process))), 1, always)
			for token, of := range tiedTo {
				if h, _, _ := s.Look(key(token), 0); (h.Until == 1) != (of == process) {
					t.Fatalf("after the exit of %d, a grant of %d ends at %v", process, of, h.Until)
				}
				if of == process {
					shortened--
					delete(tiedTo, token)
				}
			}
			if shortened != 0 {
				t.Fatalf("the exit has shortened %d other leases", shortened)
			}
		}
	}
}

func TestAnUntieAndASoftBreakSurviveASnapshotAndAMerge(t *testing.T) {
	const later = Time(5 * time.Second)
	s := New(roomy())
	for token, share := range []uint16{0, 2} {
		s.Acquire(0, &Acquire{Session: 1, Key: fmt.Append(nil, "k", token+1), Lease: time.Minute, Share: share, Nonce: MakeNonce([]byte(tieOf(1)))}, Refusals{})
		s.Effects()
	}
	for token := uint64(1); token <= 2; token++ {
		s.Untie(later, nil, fmt.Append(nil, "k", token), token)
		s.SoftBreak(later, fmt.Append(nil, "k", token), token, "ann")
	}
	s.Follow(later)
	copied, merged := New(roomy()), New(roomy())
	copied.Follow(later)
	merged.Follow(later)
	rows, _ := s.Snapshot().Next(later, 100, nil)
	for _, row := range rows {
		copied.Apply(later, &row)
	}
	rows, _ = s.SnapshotForMerge(s.standbySince, later, false).Next(later, 100, nil)
	for _, row := range rows {
		merged.Merge(later, &row)
		merged.Changes()
	}
	merged.EndMerge(later)
	for name, table := range map[string]*Shard{"copied": copied, "merged": merged} {
		if got := string(table.Digest(nil)); strings.Count(got, " untied revoked") != 2 || string(table.softBrokenBy[2]) != "ann" {
			t.Errorf("the %s table is:\n%s", name, got)
		}
	}
}

// exit reports the exit of process 1, with a delay of 2 s. It returns the number of shortened leases.
func (x *table) exit(applies func(*Owner, []byte) bool) int {
	return x.Exit(x.at(), Tie([]byte(tieOf(1))), x.clock+Time(2*sec), applies)
}

func TestAnExitEndsOnlyWhatItMay(t *testing.T) {
	x := newTable(t)
	other := []byte("other")
	x.take(Acquire{Session: 1, Owner: eve, Nonce: named(tieOf(1) + "a"), Share: 2})
	x.take(Acquire{Session: 1, Owner: ann, Nonce: named(tieOf(1) + "b"), Key: other})
	x.ask(Acquire{Session: 2, Owner: ann, Nonce: named(tieOf(1) + "c")})
	x.ask(Acquire{Session: 3, Owner: eve, Nonce: named(tieOf(1) + "d"), Share: 2})
	x.ask(Acquire{Session: 4, Owner: ann, Nonce: named(tieOf(1) + "e"), Share: 2})

	wantEqual(t, "shortened leases", x.exit(func(o *Owner, _ []byte) bool { return o == ann }), 1)
	x.wantReplies("4 timed out", "2 timed out", "3 granted")
	x.wantLeft(30 * sec)
	x.pass(2 * sec)
	x.wantEnded("2 expired")
	x.ask(Acquire{Session: 2, Nonce: named(tieOf(1) + "c")})
	x.wantReplies("2 spent")
}

func TestAnExitMakesNoLeaseLonger(t *testing.T) {
	for _, lease := range []time.Duration{sec, 2 * sec} {
		x := newTable(t)
		x.take(Acquire{Session: 1, Nonce: named(tieOf(1)), Lease: lease})
		wantEqual(t, "shortened leases", x.exit(always), 0)
		x.wantLeft(lease)
	}
}

func TestAnExitWhoseDelayIsOverEndsTheLeaseAtOnce(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1, Nonce: named(tieOf(1))})
	x.late(10 * sec)
	x.Exit(x.at(), Tie([]byte(tieOf(1))), 0, always)
	x.wantLeft(0)
}

func TestWhatUntiesAGrant(t *testing.T) {
	for name, tt := range map[string]struct {
		event func(x *table)
		left  time.Duration
	}{
		"a keep of its owner":          {func(x *table) { x.keepAs(NewOwner("a", 1, "ann"), 1) }, 2 * sec},
		"a keep under another name":    {func(x *table) { x.keepAs(bob, 1) }, 30 * sec},
		"a keep of another account":    {func(x *table) { x.keepAs(NewOwner("b", 2, "ann"), 1) }, 30 * sec},
		"a keep without a hello":       {func(x *table) { x.keepAs(nil, 1) }, 30 * sec},
		"an untie":                     {func(x *table) { wantEqual(x.t, "held", x.Untie(x.at(), nil, keyK, 1), true) }, 30 * sec},
		"an untie with another token":  {func(x *table) { wantEqual(x.t, "held", x.Untie(x.at(), nil, keyK, 2), false) }, 2 * sec},
		"an untie of another key":      {func(x *table) { wantEqual(x.t, "held", x.Untie(x.at(), nil, []byte("other"), 1), false) }, 2 * sec},
		"an earlier exit, then a keep": {func(x *table) { x.exit(always); x.keepAs(ann, 1) }, 30 * sec},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTable(t)
			x.take(Acquire{Session: 1, Owner: ann, Nonce: named(tieOf(1))})
			tt.event(x)
			x.exit(always)
			x.wantLeft(tt.left)
		})
	}
}

func TestOnlyANonceThatBeginsWithATieIsTied(t *testing.T) {
	for nonce, want := range map[string]int{tieOf(1): 1, tieOf(1)[:protocol.TieLen-1]: 0, "a-nonce-that-is-as-long-as-a-tie": 0} {
		x := newTable(t)
		x.take(Acquire{Session: 1, Nonce: named(nonce)})
		wantEqual(t, nonce+": the ties", len(x.ties), want)
		x.Untie(x.at(), nil, keyK, 1)
		wantEqual(t, nonce+": the changes of an untie", len(x.changes), want)
	}
}

func TestASnapshotUntiesNothing(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1, Nonce: named(tieOf(1))})
	rows, _ := x.Snapshot().Next(x.at(), 10, nil)
	x.install(rows...)
	x.Promote(x.at(), 0)
	wantEqual(t, "shortened leases", x.exit(always), 1)
}

// The lease was last set long before, so only the change itself can bring the grant into a merge.
func TestAMergeGetsALateUntieOrSoftBreak(t *testing.T) {
	for kind, event := range map[ChangeKind]func(x *table){
		GrantUntied:     func(x *table) { x.Untie(x.at(), nil, keyK, 1) },
		GrantSoftBroken: func(x *table) { x.SoftBreak(x.at(), keyK, 1, "ann") },
	} {
		x := newTable(t)
		x.take(Acquire{Session: 1, Nonce: named(tieOf(1))})
		x.pass(10 * sec)
		event(x)
		x.Follow(x.at())
		for _, s := range []*Shard{x.Shard, x.follower} {
			rows, _ := s.SnapshotForMerge(s.standbySince, Time(5*sec), false).Next(x.at(), 10, nil)
			wantEqual(t, "the last row", rows[len(rows)-1].Kind, kind)
		}
	}
}
