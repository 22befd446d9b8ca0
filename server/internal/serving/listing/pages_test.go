package listing

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// page takes up to limit candidates, as the node does.
func page(t *testing.T, l *Lister, of Selection, limit int) (keys string, next []byte) {
	t.Helper()
	c, err := l.Page(t.Context(), of, limit)
	if err != nil {
		t.Fatal(err)
	}
	all := slices.Collect(c.Keys)
	if len(all) > limit {
		return first(limit, c.Keys), c.Next(all[limit-1])
	}
	return first(limit, c.Keys), c.Next(nil)
}

func TestAPageHasTheSelectedKeysInOrder(t *testing.T) {
	withTable(t, func(t *testing.T, table *testTable, l *Lister) {
		table.hold("b/2", "c", "b/1", "a", "b/3", "b/")
		notTwo := func(key []byte) bool { return string(key) != "b/2" }
		cases := []struct {
			of         Selection
			limit      int
			keys, next string
		}{
			{Selection{}, 2, "a b/", "b/"},
			{Selection{Prefix: []byte("b/")}, 9, "b/ b/1 b/2 b/3", ""},
			{Selection{Prefix: []byte("b/"), After: []byte("b/1")}, 9, "b/2 b/3", ""},
			{Selection{Prefix: []byte("b/"), Only: notTwo}, 9, "b/ b/1 b/3", ""},
			{Selection{Prefix: []byte("d")}, 9, "", ""},
		}
		for _, size := range []string{"small", "large"} {
			for _, c := range cases {
				keys, next := page(t, l, c.of, c.limit)
				if keys != c.keys || string(next) != c.next {
					t.Errorf("%s table, prefix %q, after %q: %q, then %q; want %q, then %q", size, c.of.Prefix, c.of.After, keys, next, c.keys, c.next)
				}
			}
			if size == "small" {
				table.fill()
			}
		}
	})
}

// A listing reads the table once, however busy that is. The next one is up to date.
func TestAListingSortsOnce(t *testing.T) {
	withTable(t, func(t *testing.T, table *testTable, l *Lister) {
		for i := range 100 {
			table.hold(fmt.Sprintf("k%02d", i))
		}
		list := func(after string) (keys []string, next []byte, index *string) {
			t.Helper()
			joined, next := page(t, l, Selection{After: []byte(after)}, 10)
			l.index.mu.Lock()
			defer l.index.mu.Unlock()
			return strings.Fields(joined), next, &l.index.keys[0]
		}
		keys, next, first := list("")
		listed := len(keys)
		for next != nil {
			time.Sleep(indexFor - time.Second)
			table.hold(fmt.Sprint("a", listed))
			var index *string
			keys, next, index = list(string(next))
			if index != first {
				t.Fatalf("the page after %d keys has read the table again", listed)
			}
			listed += len(keys)
		}
		if listed != 100 {
			t.Errorf("%d keys were listed, want 100", listed)
		}
		table.hold("k09x")
		keys, _, second := list("k09")
		if keys[0] != "k09x" {
			t.Errorf("a new listing begins with %s, want k09x", keys[0])
		}
		if _, _, third := list(""); third != second {
			t.Error("the table was read again, although no key is new")
		}
		time.Sleep(indexFor)
		synctest.Wait()
		if l.index.keys != nil {
			t.Error("the index is kept for ever")
		}
		if keys, _, _ = list(""); len(keys) != 10 {
			t.Errorf("after the index was forgotten, a page has %q", keys)
		}
	})
}

func TestListingsUnderWayShareTheIndex(t *testing.T) {
	withTable(t, func(t *testing.T, table *testTable, l *Lister) {
		table.hold("a", "b", "c")
		_, afterOne := page(t, l, Selection{}, 1)
		_, afterTwo := page(t, l, Selection{}, 2)
		table.hold("d")
		one, _ := page(t, l, Selection{After: afterOne}, 9)
		two, _ := page(t, l, Selection{After: afterTwo}, 9)
		if one != "b c" || two != "c" {
			t.Errorf("the listings go on with %q and %q", one, two)
		}
		for i := range 20 { // in all shards
			key := fmt.Sprint("e", i)
			table.hold(key)
			if keys, _ := page(t, l, Selection{Prefix: []byte(key)}, 1); keys != key {
				t.Errorf("a new listing lacks %s", key)
			}
		}
	})
}

func TestListingsThatAreNotContinuedAreForgotten(t *testing.T) {
	withTable(t, func(t *testing.T, _ *testTable, l *Lister) {
		c, _ := l.Page(t.Context(), Selection{}, 1)
		for i := range 3 * maxContinued {
			c.Next(fmt.Append(nil, i))
			l.index.mu.Lock()
			remembered := len(l.index.continued)
			l.index.mu.Unlock()
			if remembered > maxContinued {
				t.Fatalf("%d listings are remembered", remembered)
			}
		}
	})
}

func TestTheFirstPageOfALargeTableNeedsNoIndex(t *testing.T) {
	withTable(t, func(t *testing.T, table *testTable, l *Lister) {
		table.fill()
		of := Selection{Prefix: []byte("z/1")}
		keys, next := page(t, l, of, 2)
		if keys != "z/10000 z/10001" || string(next) != "z/10001" || l.index.keys != nil {
			t.Errorf("a first page has %q, then %q, with an index of %d", keys, next, len(l.index.keys))
		}
		// If all its candidates are gone, it leads to the keys behind them.
		c, _ := l.Page(t.Context(), of, 2)
		if next, want := c.Next(nil), fmt.Sprint("z/", 10_001+spareKeys); string(next) != want {
			t.Errorf("an empty page leads to %q, want %q", next, want)
		}
	})
}

func BenchmarkSortedKeys(b *testing.B) {
	table, l := newTable()
	for i := range 300_000 {
		table.hold(fmt.Sprint("customers/orders/", i))
	}
	for b.Loop() {
		l.table.sortedKeys()
	}
}

// A client waits for the lock of its shard, so a scan must give that lock back after each portion.
func TestTheScanForAFirstPageLocksAShardForFewKeysAtATime(t *testing.T) {
	withTable(t, func(t *testing.T, table *testTable, l *Lister) {
		table.fill()
		keysOfRead := map[int]int{}
		count := func([]byte) bool {
			keysOfRead[table.reads]++
			return true
		}
		_, err := l.Page(t.Context(), Selection{Only: count}, 1)
		if err != nil {
			t.Fatal(err)
		}
		scanned, most := 0, 0
		for _, keys := range keysOfRead {
			scanned += keys
			most = max(most, keys)
		}
		if scanned != LargeTable || most > 256 {
			t.Errorf("the scan has read %d of %d keys, and %d of them under one lock", scanned, LargeTable, most)
		}
	})
}

// Without its rests, a scan would keep clients from the only processor of a small machine.
func TestTheScanForAFirstPageRestsForHalfOfItsTime(t *testing.T) {
	withTable(t, func(t *testing.T, table *testTable, l *Lister) {
		table.fill()
		table.perRead = scanSlice
		began := time.Now()
		_, err := l.Page(t.Context(), Selection{}, 1)
		if err != nil {
			t.Fatal(err)
		}
		took := time.Since(began)
		worked := time.Duration(table.reads) * table.perRead
		if worked > took*6/10 {
			t.Errorf("the scan has worked for %v of %v", worked, took)
		}
	})
}
