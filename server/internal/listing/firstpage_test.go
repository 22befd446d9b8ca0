package listing

import (
	"context"
	"fmt"
	"slices"
	"testing"
)

func TestTheWorkForARepeatedFirstPageDoesNotGrowWithTheTable(t *testing.T) {
	for _, size := range []int{LargeTable, 3 * LargeTable} {
		withTable(t, func(t *testing.T, table *testTable, l *Lister) {
			for i := range size {
				table.hold(fmt.Sprint("z/", 100_000+i))
			}
			page(t, l, Selection{}, 2)
			before := table.reads
			keys, next := page(t, l, Selection{}, 2)
			if keys != "z/100000 z/100001" || string(next) != "z/100001" {
				t.Errorf("the repeated page of %d keys has %q, then %q", size, keys, next)
			}
			reads, most := table.reads-before, 3*table.Shards()
			if reads > most {
				t.Errorf("the repeated page of %d keys takes %d reads, want %d at most", size, reads, most)
			}
			if l.index.keys != nil {
				t.Errorf("%d keys were sorted for a first page", size)
			}
		})
	}
}

func TestAKeptPageServesOnlyEqualRequests(t *testing.T) {
	withTable(t, func(t *testing.T, table *testTable, l *Lister) {
		table.fill()
		table.hold("b", "c", "d")
		want := func(after string, of Selection, limit int, want string) {
			t.Helper()
			keys, _ := page(t, l, of, limit)
			if keys != want {
				t.Errorf("after %s, the page has %q, want %q", after, keys, want)
			}
		}
		want("the start", Selection{}, 2, "b c")
		table.release("b")
		want("a release", Selection{}, 2, "c d")
		table.release("d")
		table.hold("a")
		want("a release and a grant", Selection{}, 2, "a c")
		want("a change of the prefix", Selection{Prefix: []byte("c")}, 2, "c")
		want("the next change of the prefix", Selection{}, 2, "a c")
		// The account's key is far behind the spare keys of the operator's page.
		ofAccount := func(key []byte) bool { return string(key) == "z/40000" }
		want("a page for an operator", Selection{Only: ofAccount}, 2, "z/40000")
		want("a page for an account", Selection{}, 2, "a c")

		c, _ := l.Page(t.Context(), Selection{}, 2*spareKeys)
		candidates := len(slices.Collect(c.Keys))
		if candidates != 3*spareKeys {
			t.Errorf("after a change of the limit, the page has %d candidates, want %d", candidates, 3*spareKeys)
		}

		table.release("a")
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := l.Page(cancelled, Selection{}, 1)
		if err == nil {
			t.Error("a cancelled request has succeeded")
		}
		want("a cancelled request", Selection{}, 1, "c")
	})
}
