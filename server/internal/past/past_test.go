package past

import (
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/stile-lock/stile/server/locktable"
)

func ending(key string, token uint64, account int) *locktable.Ending {
	return &locktable.Ending{Key: []byte(key), Hash: crc32.ChecksumIEEE([]byte(key)), Token: token, Owner: &locktable.Owner{Number: account}}
}

func (t *Table) tokens(key string) (all []uint64) {
	t.Each(func(k []byte) bool { return key == "" || string(k) == key }, func(_ []byte, g *Grant) { all = append(all, g.Token) })
	slices.Sort(all)
	return all
}

func TestFloodsLeaveANightlyJobAlone(t *testing.T) {
	for name, next := range map[string]func(i uint64) *locktable.Ending{
		"a busy key":            func(i uint64) *locktable.Ending { return ending("jobs/busy", i, 1) },
		"many keys":             func(i uint64) *locktable.Ending { return ending(fmt.Sprint("orders/", i), i, 1) },
		"a few kinds of key":    func(i uint64) *locktable.Ending { return ending(fmt.Sprintf("%c:%d", 'a'+i%3, i), i, 1) },
		"ids":                   func(i uint64) *locktable.Ending { return ending(fmt.Sprintf("%x", i*0x9e3779b97f4a7c15), i, 1) },
		"words with ids":        func(i uint64) *locktable.Ending { return ending(fmt.Sprintf("order-%x", i*0x9e3779b97f4a7c15), i, 1) },
		"orders among the jobs": func(i uint64) *locktable.Ending { return ending(fmt.Sprint("jobs/orders/", i), i, 1) },
		"numbered jobs":         func(i uint64) *locktable.Ending { return ending(fmt.Sprint("jobs/", i), i, 1) },
		"another account": func(i uint64) *locktable.Ending {
			return ending(fmt.Sprintf("%c%c%c/", 'a'+i%26, 'a'+i/26%26, 'a'+i/676%26), i, 2)
		},
	} {
		var past Table
		past.Add(ending("jobs/nightly", 1, 1))
		past.Add(ending("jobs/nightly", 2, 1))
		for i := range uint64(20_000) {
			past.Add(next(i + 3))
		}
		if got := past.tokens("jobs/nightly"); !slices.Equal(got, []uint64{1, 2}) {
			t.Errorf("after %s the job has %v", name, got)
		}
		if all := past.tokens(""); len(all) > Keys*PerKey || all[len(all)-1] != 20_002 {
			t.Errorf("after %s there are %d grants, the last one %d", name, len(all), all[len(all)-1])
		}
	}
}

func TestAKeyHasItsLatestGrantsOnce(t *testing.T) {
	var past Table
	for _, token := range []uint64{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 11, 12} {
		e := ending("k", token, 0)
		e.Copied = true
		past.Add(e)
	}
	if got := past.tokens("k"); !slices.Equal(got, []uint64{3, 4, 5, 6, 7, 8, 9, 10, 11, 12}) {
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
		tables[e.Hash>>26].Add(e)
	}
}
