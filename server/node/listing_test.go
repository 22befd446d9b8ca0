package node

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/locktable"
)

func hold(n *Node, key string) {
	n.Table().With(n.shardOf(locktable.HashKey([]byte(key))), func(s *locktable.Shard) {
		s.Acquire(n.now(), locktable.Acquire{Key: []byte(key), Lease: time.Hour})
		s.Effects()
	})
}

// A listing reads the table once, however busy that is. The next one is up to date.
func TestAListingSortsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := aloneNode(t, Config{})
		for i := range 100 {
			hold(n, fmt.Sprintf("k%02d", i))
		}
		list := func(after string) (page []Key, next []byte, index *string) {
			t.Helper()
			page, next, err := n.Keys(context.Background(), Query{After: []byte(after), Limit: 10, MaxWaiters: 1})
			if err != nil {
				t.Fatal(err)
			}
			n.index.mu.Lock()
			defer n.index.mu.Unlock()
			return page, next, &n.index.keys[0]
		}
		page, next, first := list("")
		listed := len(page)
		for next != nil {
			hold(n, fmt.Sprint("a", listed))
			var index *string
			if page, next, index = list(string(next)); index != first {
				t.Fatalf("the page after %d keys has read the table again", listed)
			}
			listed += len(page)
		}
		if listed != 100 {
			t.Errorf("%d keys were listed, want 100", listed)
		}
		page, _, second := list("a5")
		if string(page[0].Key) != "a50" {
			t.Errorf("a new listing begins with %s, want a50", page[0].Key)
		}
		if _, _, third := list(""); third != second {
			t.Error("the table was read again, although no key is new")
		}
		time.Sleep(indexFor)
		synctest.Wait()
		if n.index.keys != nil {
			t.Error("the index is kept for ever")
		}
	})
}

func TestCallersShareTheScansOfALargeTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := aloneNode(t, Config{})
		for _, key := range []string{"oldest", "second"} {
			hold(n, key)
			time.Sleep(time.Second)
		}
		want := func(when, key string) {
			t.Helper()
			r, _, err := n.scans.recent(context.Background(), n, selection{}, Viewer{Wait: true})
			if err != nil || string(r.longest[0]) != key {
				t.Fatalf("%s: %+v, %v; want %s first", when, r, err, key)
			}
			synctest.Wait()
		}
		release := func(key string, token uint64) {
			if _, err := n.Break(context.Background(), []byte(key), token); err != nil {
				t.Fatal(err)
			}
		}
		want("the first caller waits for a scan", "oldest")
		release("oldest", 1)
		want("the next one shares it", "oldest")
		time.Sleep(time.Second)
		want("a scan is due, and the caller does not wait", "oldest")
		want("it has ended", "second")
		release("second", 2)
		hold(n, "third")
		time.Sleep(time.Minute)
		want("the last scan is too old", "third")
	})
}

func BenchmarkSortedKeys(b *testing.B) {
	n := New(Config{Config: with(), Tokens: counting()})
	defer func() { _ = n.Shutdown(context.Background()) }()
	for i := range 300_000 {
		hold(n, fmt.Sprint("customers/orders/", i))
	}
	for b.Loop() {
		n.sortedKeys()
	}
}
