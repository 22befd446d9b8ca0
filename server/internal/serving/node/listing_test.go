package node

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/serving/listing"
)

func hold(n *Node, key string) {
	n.Table().With(n.shardOf(locktable.HashKey([]byte(key))), func(s *locktable.Shard) {
		s.Acquire(n.now(), &locktable.Acquire{Key: []byte(key), Lease: time.Hour}, locktable.Refusals{})
		s.Effects()
	})
}

// fill makes the table large. Its keys come after all others.
func fill(n *Node) {
	for i := range listing.LargeTable {
		hold(n, fmt.Sprintf("z/%05d", i))
	}
}

func namesOf(keys []Key) string {
	var names []string
	for _, k := range keys {
		names = append(names, string(k.Key))
	}
	return strings.Join(names, " ")
}

func TestTheOldestJobIsNoLeaderAndNoRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := aloneNode(t, Config{})
		want := func(when, age string) {
			t.Helper()
			time.Sleep(time.Minute)
			got := fmt.Sprint(n.Ages().Job)
			if got != age {
				t.Errorf("%s: the oldest job is %s old, want %s", when, got, age)
			}
			synctest.Wait() // for a scan that has begun
		}
		holder, waiter := talkTo(t, n), talkTo(t, n)
		holder.want("A elected 0 600", "A elected 1")
		waiter.say("A elected 0 600")
		holder.want("A published 0 600 =ann", "A published 2")
		holder.want("A shared 0 600 /3", "A shared 3")
		want("leaders and a share", "0s")
		holder.want("A once 0 600", "A once 4")
		want("a running job", "1m0s")
		holder.want("F once 4 600 =done", "F once 4")
		want("a finished job", "0s")
		holder.want("A hangs 0 600", "A hangs 5")
		waiter.say("A hangs 500 600")
		want("the next run waits", "1m0s")
		fill(n)
		want("the table has become large", "2m0s")
		want("after a scan", "3m0s")
	})
}

func TestViewsOfALargeTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := aloneNode(t, Config{})
		for _, key := range []string{"b/1", "a/2", "a/1"} {
			hold(n, key)
			time.Sleep(time.Second)
		}
		fill(n)
		if a := n.Ages(); a.Grant != nil || a.Scan != nil {
			t.Errorf("before any scan, the ages are %v and %v", a.Grant, a.Scan)
		}
		synctest.Wait()
		allowed := "a/"
		only := func(key []byte) bool { return strings.HasPrefix(string(key), allowed) }
		want := func(when string, q TopQuery, by Viewer, keys string, pending bool) {
			t.Helper()
			q.Most = 2
			_, longest, scan, err := n.RecentTop(t.Context(), q, by)
			if err != nil || namesOf(longest) != keys || scan.Pending != pending {
				t.Errorf("%s: %q, %+v, %v; want %q", when, namesOf(longest), scan, err, keys)
			}
			synctest.Wait()
		}
		want("the scan for the metrics", TopQuery{}, Viewer{}, "b/1 a/2", false)
		want("a new prefix", TopQuery{Prefix: []byte("b")}, Viewer{}, "", true)
		want("its scan has ended", TopQuery{Prefix: []byte("b")}, Viewer{}, "b/1", false)
		want("an account that waits", TopQuery{Only: only}, Viewer{Account: "a", Wait: true}, "a/2 a/1", false)
		allowed = "a/1"
		want("it has lost a key", TopQuery{Only: only}, Viewer{Account: "a"}, "a/1", false)
		time.Sleep(time.Minute)
		want("an old scan", TopQuery{Prefix: []byte("b")}, Viewer{}, "b/1", true)

		page, next, _, err := n.RecentKeys(t.Context(), Query{After: []byte("a/1"), Limit: 3, MaxWaiters: 1}, Viewer{Wait: true})
		if err != nil || namesOf(page) != "a/2 b/1 z/00000" || string(next) != "z/00000" {
			t.Errorf("a page has %q, then %q: %v", namesOf(page), next, err)
		}
		page, next, err = n.Keys(t.Context(), Query{Prefix: []byte("z/1"), Limit: 2, MaxWaiters: 1})
		if err != nil || namesOf(page) != "z/10000 z/10001" || string(next) != "z/10001" {
			t.Errorf("a first page has %q, then %q: %v", namesOf(page), next, err)
		}
	})
}

func TestAPageWhoseKeysAreGoneLeadsToTheNext(t *testing.T) {
	n := aloneNode(t, Config{})
	fill(n)
	q := Query{Limit: 1}
	candidates, err := n.lister.Page(t.Context(), q.selection(), q.Limit)
	if err != nil {
		t.Fatal(err)
	}
	var last []byte
	for last = range candidates.Keys {
		k, _ := n.Key(last, 0)
		_, err = n.Break(t.Context(), last, k.Token, "")
		if err != nil {
			t.Fatal(err)
		}
	}
	page, next := n.fillPage(q, candidates)
	if len(page) != 0 || len(next) == 0 || string(next) != string(last) {
		t.Errorf("the page has %q, then %q; want nothing, then %q", namesOf(page), next, last)
	}
}
