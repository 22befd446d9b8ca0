package locktable

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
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
		s.Acquire(0, Acquire{Session: 1, Key: key(token), Lease: time.Minute, Nonce: MakeNonce([]byte(nonce))})
		s.Effects()
		switch recent, choice := token-rng.Uint64N(min(token, 10)), rng.IntN(20); {
		case choice < 10:
			s.Release(0, key(recent), recent)
			delete(tiedTo, recent)
		case choice < 14:
			s.Untie(0, key(recent), recent)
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
		s.Acquire(0, Acquire{Session: 1, Key: fmt.Append(nil, "k", token+1), Lease: time.Minute, Share: share, Nonce: MakeNonce([]byte(tieOf(1)))})
		s.Effects()
	}
	for token := uint64(1); token <= 2; token++ {
		s.Untie(later, fmt.Append(nil, "k", token), token)
		s.Revoke(later, fmt.Append(nil, "k", token), token, "ann")
	}
	s.Follow(later)
	copied, merged := New(roomy()), New(roomy())
	copied.Follow(later)
	merged.Follow(later)
	rows, _ := s.Snapshot().Next(later, 100, nil)
	for _, row := range rows {
		copied.Apply(later, &row)
	}
	rows, _ = s.SnapshotSince(later).Next(later, 100, nil)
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
