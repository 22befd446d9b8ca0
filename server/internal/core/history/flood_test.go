package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// flooded is a table with a flood of account 1 in the present second.
type flooded struct {
	Table
	now   locktable.Time
	token uint64
}

func (f *flooded) use(key string, account int) uint64 {
	f.token++
	e := ending(key, f.token, account)
	e.Until = f.now
	f.add(e)
	return f.token
}

func (f *flooded) flood(keys int) {
	for range keys {
		f.use(fmt.Sprintf("orders/%07d", f.token), 1)
	}
}

func TestAFloodTakesPlacesOnlyAtTheBeginOfEachSecond(t *testing.T) {
	var f flooded
	for range 3 {
		f.now += locktable.Time(time.Second)
		before := f.adds
		f.flood(10 * Keys)
		if f.adds-before != Keys {
			t.Errorf("%d keys got a place, want %d", f.adds-before, Keys)
		}
		all := f.tokens("")
		if all[len(all)-ringKeys] != f.token-ringKeys+1 {
			t.Errorf("the latest of %d keys are missing: %v", f.token, all)
		}
	}
}

func TestAFloodHidesNoOtherKey(t *testing.T) {
	for key, account := range map[string]int{"orders/9999999": 2, "others/9999999": 1, "orders/999": 1, "door": 1} {
		var f flooded
		f.flood(10 * Keys)
		want := []uint64{f.use(key, account)}
		for range 3 {
			f.flood(10 * Keys)
			f.now += locktable.Time(time.Second)
		}
		if got := f.tokens(key); !slices.Equal(got, want) {
			t.Errorf("%s of account %d has %v, want %v", key, account, got, want)
		}
	}
}

func TestAKeyOfAFloodStaysIfItIsUsedAgainSoon(t *testing.T) {
	const key = "orders/9999999"
	var f flooded
	f.flood(10 * Keys)
	want := []uint64{f.use(key, 1)}
	f.flood(ringKeys - 1)
	copied := ending(key, want[0], 1)
	copied.Copied = true
	f.add(copied)
	want = append(want, f.use(key, 1))
	if got := f.tokens(key); !slices.Equal(got, want) {
		t.Errorf("the key has %v, want %v", got, want)
	}
	f.now += locktable.Time(time.Second)
	f.flood(10 * Keys)
	if got := f.tokens(key); !slices.Equal(got, want) {
		t.Errorf("a second later the key has %v, want %v", got, want)
	}
}

// Whatever the table remembers of a key is that key's latest grants, each once and without a gap.
func TestRandomFloodsLeaveNoGaps(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 6))
	var f flooded
	used := map[string][]uint64{}
	for round := range 30 {
		for range 1000 {
			key := fmt.Sprintf("%d/%05d", rng.IntN(1+round%12), rng.IntN(1<<rng.IntN(16)))
			used[key] = append(used[key], f.use(key, 1))
		}
		f.now += locktable.Time(rng.IntN(1500)) * locktable.Time(time.Millisecond)
		remembered := map[string][]uint64{}
		f.Each(func([]byte) bool { return true }, func(key []byte, g *Grant) {
			remembered[string(key)] = append(remembered[string(key)], g.Token)
		})
		for key, got := range remembered {
			slices.Sort(got)
			if all := used[key]; !slices.Equal(got, all[max(0, len(all)-len(got)):]) {
				t.Fatalf("%s has %v of %v", key, got, all)
			}
		}
	}
}

func TestOnlyAGroupsOwnKeysMakeItAFlood(t *testing.T) {
	rng := rand.New(rand.NewPCG(7, 8))
	var a arrivals
	counts, floods := map[group]int{}, 0
	for range 20_000 {
		g := group(rng.IntN(1 << rng.IntN(9)))
		counts[g]++
		if !a.floods(g, 0) {
			continue
		}
		floods++
		if counts[g] <= Keys {
			t.Fatalf("group %d floods with %d keys", g, counts[g])
		}
	}
	if floods == 0 {
		t.Error("no flood was recognized")
	}
}

// A directory's field depends on the key up to the end of that directory, and on nothing after it.
func TestDirectoriesAtAnyOffset(t *testing.T) {
	rng := rand.New(rand.NewPCG(9, 10))
	const alphabet = "//::.09;ab\xaf\xba\xff"
	collisions := 0
	for range 5000 {
		key := make([]byte, 1+rng.IntN(40))
		for i := range key {
			key[i] = 'x'
			if rng.IntN(2) == 0 {
				key[i] = alphabet[rng.IntN(len(alphabet))]
			}
		}
		end := 0
		for _, level := range levels[2 : 2+directories] {
			got, length := groupOf(key, 0)&level, strings.IndexAny(string(key[end:]), "/:")+1
			end += length
			if want := groupOf(key[:end], 0) & level; got != want || (got == 0) != (length == 0) {
				t.Fatalf("%q has the directory %x, and %q has %x", key, got, key[:end], want)
			}
			if length > 1 {
				other := slices.Clone(key)
				other[end-2-rng.IntN(length-1)] = 'y'
				if groupOf(other, 0)&level == got {
					collisions++
				}
			}
		}
	}
	if collisions > 10 {
		t.Errorf("%d different directories have the same hash", collisions)
	}
}
