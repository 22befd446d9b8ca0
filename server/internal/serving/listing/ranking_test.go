package listing

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestARankingHasTheFirstOfASortedList(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		l := ranking{most: rng.IntN(10)}
		var all []rankedKey
		var key []byte // reused, as by the lock table
		for _, i := range rng.Perm(rng.IntN(40)) {
			key = fmt.Append(key[:0], i)
			all = append(all, rankedKey{slices.Clone(key), rng.Int64N(5)})
			l.offer(key, all[len(all)-1].by)
		}
		slices.SortFunc(all, compareRanks)
		got := l.keys()
		if !slices.EqualFunc(got, all[:min(l.most, len(all))], func(key []byte, l rankedKey) bool { return string(key) == string(l.key) }) {
			t.Fatalf("the first %d of %v are %q", l.most, all, got)
		}
	}
}

func TestAKeyThatIsReadTwiceIsRankedOnce(t *testing.T) {
	r := ranking{most: 3}
	r.offer([]byte("again"), 1)
	r.offer([]byte("again"), 2)
	if keys := r.keys(); len(keys) != 1 {
		t.Errorf("the keys are %q", keys)
	}
}
