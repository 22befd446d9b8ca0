package history

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

func ending(key string, token uint64, account int) *locktable.Ending {
	return &locktable.Ending{Key: []byte(key), Hash: crc32.ChecksumIEEE([]byte(key)), Token: token, Owner: &locktable.Owner{Number: account}}
}

func (t *Table) add(e *locktable.Ending) {
	var g Grant
	g.set(e)
	t.Add(e.Key, e.Hash, &g)
}

func (t *Table) tokens(key string) (all []uint64) {
	t.Each(func(k []byte) bool { return key == "" || string(k) == key }, func(_ []byte, g *Grant) { all = append(all, g.Token) })
	slices.Sort(all)
	return all
}

// floods make up keys that are used once.
var floods = map[string]func(i uint64) string{
	"many keys":             func(i uint64) string { return fmt.Sprint("orders/", i) },
	"a few kinds of key":    func(i uint64) string { return fmt.Sprintf("%c:%d", 'a'+i%3, i) },
	"ids":                   func(i uint64) string { return fmt.Sprintf("%x", i*0x9e3779b97f4a7c15) },
	"words with ids":        func(i uint64) string { return fmt.Sprintf("order-%x", i*0x9e3779b97f4a7c15) },
	"orders among the jobs": func(i uint64) string { return fmt.Sprint("jobs/orders/", i) },
	"numbered jobs":         func(i uint64) string { return fmt.Sprint("jobs/", i) },
	"a directory each":      func(i uint64) string { return fmt.Sprintf("jobs/%06d/lock", i) },
	"no digits": func(i uint64) string {
		return fmt.Sprintf("jobs/users/%c%c%c%c", 'a'+i%26, 'a'+i/26%26, 'a'+i/676%26, 'a'+i/17576)
	},
}

var jobs = []string{"jobs/nightly", "jobs/nightly/s3-sync", "jobs/nightly/export-v2", "backup-db1"}

func TestFloodsLeaveANightlyJobAlone(t *testing.T) {
	for name, key := range floods {
		for _, times := range []uint64{1, 2} { // that each key of the flood is used
			var table Table
			token := uint64(0)
			use := func(key string) uint64 {
				token++
				table.add(ending(key, token, 1))
				return token
			}
			runs := map[string][]uint64{}
			for day := range uint64(3) {
				for i := day * 3000; i < (day+1)*3000; i++ {
					for range times {
						use(key(i))
					}
					if i%3000 == 1000 {
						for _, job := range jobs {
							runs[job] = append(runs[job], use(job))
						}
					}
				}
			}
			for job, want := range runs {
				if got := table.tokens(job); !slices.Equal(got, want) {
					t.Errorf("after %s, used %d times, %s has %v, want %v", name, times, job, got, want)
				}
			}
			if all := table.tokens(""); len(all) > Keys*PerKey || all[len(all)-1] != token {
				t.Errorf("after %s there are %d grants, the last one %d", name, len(all), all[len(all)-1])
			}
		}
	}
}

// Names can't tell these keys from the job.
func TestFloodsOfLikeKeysLeaveAJobAlone(t *testing.T) {
	for name, account := range map[string]int{"that has run twice": 1, "of another account": 2} {
		var table Table
		want := []uint64{1, 2}[account-1:]
		for _, token := range want {
			table.add(ending("jobs/nightly", token, 1))
		}
		for i := range uint64(20_000) {
			table.add(ending(fmt.Sprintf("jobs/%07x", i), i+3, account))
		}
		if got := table.tokens("jobs/nightly"); !slices.Equal(got, want) {
			t.Errorf("the job %s has %v", name, got)
		}
	}
}

// The rule, as the manual states it, on random sets.
func TestTheLargestGroupLosesItsOldestKey(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	draw := func() (g group) {
		for _, level := range levels {
			g |= group(rng.IntN(3)/2) * (level & -level)
		}
		return g
	}
	checked := 0
	for range 20_000 {
		var s set
		for i, at := range rng.Perm(ways) {
			s.groups[i], s.usedAt[i] = draw(), uint64(at+1)
		}
		all := append(s.groups[:ways:ways], draw()&^usedAgain)
		left, tie := slices.Clone(all), false
		for _, level := range levels {
			with := slices.DeleteFunc(slices.Clone(left), func(g group) bool { return g&level == 0 })
			without := slices.DeleteFunc(left, func(g group) bool { return g&level != 0 })
			left, tie = without, tie || len(with) == len(without) || max(len(with), len(without)) <= 2
			if len(with) > len(without) {
				left = with
			}
		}
		if tie {
			continue
		}
		checked++
		victim := s.victim(all[ways])
		for i, g := range s.groups {
			if s.groups[victim] != left[0] || (g == left[0] && s.usedAt[i] < s.usedAt[victim]) {
				t.Fatalf("of %x used at %v, the victim is %d, and the largest group %x", all, s.usedAt, victim, left[0])
			}
		}
	}
	if checked < 1000 {
		t.Errorf("only %d sets had no tie", checked)
	}
}

func TestAKeyHasItsLatestGrantsOnce(t *testing.T) {
	var table Table
	for _, token := range []uint64{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 11, 12} {
		e := ending("k", token, 0)
		e.Copied = true
		table.add(e)
	}
	if got := table.tokens("k"); !slices.Equal(got, []uint64{3, 4, 5, 6, 7, 8, 9, 10, 11, 12}) {
		t.Errorf("the tokens are %v", got)
	}
}

func BenchmarkManyKeys(b *testing.B) {
	tables, endings := make([]Table, 64), make([]*locktable.Ending, 100_000)
	for i := range endings {
		endings[i] = ending(fmt.Sprint("stile-bench/k", i), uint64(i+1), 0)
	}
	for i := 0; b.Loop(); i++ {
		e := endings[i%len(endings)]
		tables[e.Hash>>26].add(e)
	}
}
