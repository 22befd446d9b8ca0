package contract

import "testing"

func TestRoundsCountOnlyWithoutProgress(t *testing.T) {
	var r Rounds
	for progress := range uint64(10 * maxRounds) {
		if r.Exceeded(progress) {
			t.Fatalf("the bound ended a loop in round %d, although each round made progress", progress)
		}
	}
	// A measure that goes back and forth is no progress.
	for round := range uint64(maxRounds) {
		got, want := r.Exceeded(round%2), round == maxRounds-1
		if got != want {
			t.Fatalf("after %d rounds without progress, Exceeded is %t, want %t", round+1, got, want)
		}
	}
}
