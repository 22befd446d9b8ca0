package listing

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// testTable is a Table of four shards, whose clock is that of the test.
type testTable struct {
	began  time.Time
	mu     sync.Mutex
	shards [4]*locktable.Shard

	// perRead is how long each call of Read takes.
	perRead time.Duration
	reads   int
}

func newTable() (*testTable, *Lister) {
	t := &testTable{began: time.Now()}
	var token uint64
	for i := range t.shards {
		t.shards[i] = locktable.New(locktable.Config{
			DefaultLease: time.Hour, MaxLease: time.Hour, RememberFinished: time.Second, MaxFinished: 1, MaxWaitersPerKey: 100,
			NextToken: func() (uint64, bool) { token++; return token, true },
		})
	}
	return t, New(t)
}

// withTable runs a test on virtual time.
func withTable(t *testing.T, test func(t *testing.T, table *testTable, l *Lister)) {
	synctest.Test(t, func(t *testing.T) {
		table, l := newTable()
		test(t, table, l)
		time.Sleep(time.Hour) // for the last scan
	})
}

func (t *testTable) Now() locktable.Time        { return locktable.Time(time.Since(t.began)) }
func (t *testTable) Shards() int                { return len(t.shards) }
func (t *testTable) ShardOf(keyHash uint64) int { return int(keyHash % uint64(len(t.shards))) }

func (t *testTable) Read(shard int, f func(*locktable.Shard)) {
	time.Sleep(t.perRead)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reads++
	f(t.shards[shard])
}

func (t *testTable) change(key string, f func(s *locktable.Shard, key []byte)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.shards[t.ShardOf(locktable.HashKey([]byte(key)))]
	f(s, []byte(key))
	s.Effects()
}

// ask acquires the key, or waits for it.
func (t *testTable) ask(key string, a locktable.Acquire) {
	t.change(key, func(s *locktable.Shard, key []byte) {
		a.Session, a.Key = 1, key
		s.Acquire(t.Now(), &a, locktable.Refusals{})
	})
}

func (t *testTable) hold(keys ...string) {
	for _, key := range keys {
		t.ask(key, locktable.Acquire{Wait: time.Hour})
	}
}

func (t *testTable) release(key string) {
	t.change(key, func(s *locktable.Shard, key []byte) { s.Release(t.Now(), key, s.Holders(key, 1)[0].Token) })
}

func (t *testTable) finish(key string) {
	t.change(key, func(s *locktable.Shard, key []byte) {
		s.Finish(t.Now(), locktable.Keeper{Session: 1}, key, s.Holders(key, 1)[0].Token, time.Hour, "")
	})
}

// fill makes the table large. Its keys come after all others.
func (t *testTable) fill() {
	for i := range LargeTable {
		t.hold(fmt.Sprintf("z/%05d", i))
	}
}

// first returns the first keys, with spaces between them.
func first(most int, keys iter.Seq[[]byte]) string {
	var names []string
	for key := range keys {
		if len(names) == most {
			break
		}
		names = append(names, string(key))
	}
	return strings.Join(names, " ")
}

func TestACallerThatHasGivenUpGetsItsError(t *testing.T) {
	withTable(t, func(t *testing.T, table *testTable, l *Lister) {
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		table.hold("a")
		for _, size := range []string{"small", "large"} {
			_, ofPage := l.Page(gone, Selection{}, 1)
			_, _, _, ofTop := l.Top(gone, Selection{}, sharedTop+1, Viewer{})
			if !errors.Is(ofPage, context.Canceled) || !errors.Is(ofTop, context.Canceled) {
				t.Errorf("in a %s table the errors are %v and %v", size, ofPage, ofTop)
			}
			if size == "small" {
				table.fill()
			}
		}
		table.perRead = time.Millisecond
		_, _, err := l.RecentPage(gone, Selection{}, 1, Viewer{Wait: true})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("the wait for a scan ends with %v", err)
		}
	})
}
