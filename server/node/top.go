package node

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/stile-lock/stile/server/locktable"
)

// TopQuery says which keys Top returns.
type TopQuery struct {
	Prefix  []byte
	Most    int // how many busiest and how many longest
	Waiters int // how many waiters of each key

	Only func(key []byte) bool // as in Query
}

const (
	// largeTable is how many held keys take too long to read for every caller of Top.
	largeTable = 50_000
	// sharedTop is how many keys of each kind a scan of a large table finds.
	sharedTop = 100
	// topShare limits the scans of a large table to 1/topShare of the time.
	topShare = 10
)

// Top returns the keys with the most waiters, and those that have been held for the longest
// time. In a large table they are chosen by a scan of some seconds ago, unless there is a prefix.
func (n *Node) Top(ctx context.Context, q TopQuery) (busiest, longest []Key, err error) {
	var found ranking
	if len(q.Prefix) == 0 && q.Only == nil && q.Most <= sharedTop && n.Status().Held >= largeTable {
		found, err = n.top.recent(ctx, n)
	} else {
		found, err = n.rank(ctx, q)
	}
	if err != nil {
		return nil, nil, err
	}
	wall := n.wall()
	look := func(leads []lead) (keys []Key) {
		for _, l := range leads[:min(q.Most, len(leads))] {
			if k, ok := n.look(l.key, q.Waiters, wall); ok {
				keys = append(keys, k)
			}
		}
		return keys
	}
	busiest, longest = look(found.queues), look(found.ages)
	slices.SortStableFunc(busiest, func(a, b Key) int {
		return cmp.Or(b.Waiting-a.Waiting, bytes.Compare(a.Key, b.Key))
	})
	slices.SortStableFunc(longest, func(a, b Key) int {
		return cmp.Or(a.Since.Compare(b.Since), bytes.Compare(a.Key, b.Key))
	})
	return busiest, longest, nil
}

// ranking has the first keys by the length of their queues, and by their age.
type ranking struct{ queues, ages []lead }

// lead is a key that is among the first so far, by a number.
type lead struct {
	key []byte
	by  int64
}

// rank reads all keys.
func (n *Node) rank(ctx context.Context, q TopQuery) (r ranking, err error) {
	offer := func(leads []lead, key []byte, by int64) []lead {
		if len(leads) == q.Most && leads[q.Most-1].by >= by {
			return leads
		}
		i, _ := slices.BinarySearchFunc(leads, by, func(l lead, by int64) int {
			if l.by >= by {
				return -1
			}
			return 1
		})
		return slices.Insert(leads, i, lead{bytes.Clone(key), by})[:min(q.Most, len(leads)+1)]
	}
	err = n.eachHolding(ctx, func(h *locktable.Holding) {
		if !bytes.HasPrefix(h.Key, q.Prefix) || q.Only != nil && !q.Only(h.Key) {
			return
		}
		if h.Waiting > 0 {
			r.queues = offer(r.queues, h.Key, int64(h.Waiting))
		}
		r.ages = offer(r.ages, h.Key, -int64(h.Since))
	})
	return r, err
}

// topScans shares the scans of a large table among the callers of Top.
type topScans struct {
	mu            sync.Mutex
	last          ranking
	due, outdated time.Time     // when the next scan may begin; when callers have to wait for it
	running       chan struct{} // closed when the scan ends; nil: there is none
}

// recent returns the result of the last scan, and starts the next one if it is due.
func (t *topScans) recent(ctx context.Context, n *Node) (ranking, error) {
	t.mu.Lock()
	now := time.Now()
	if t.running == nil && !now.Before(t.due) {
		t.running = make(chan struct{})
		go t.scan(n)
	}
	last, running, usable := t.last, t.running, now.Before(t.outdated)
	t.mu.Unlock()
	if usable {
		return last, nil
	}
	select {
	case <-running:
		return t.recent(ctx, n)
	case <-ctx.Done():
		return ranking{}, ctx.Err()
	}
}

func (t *topScans) scan(n *Node) {
	began := time.Now()
	found, _ := n.rank(context.Background(), TopQuery{Most: sharedTop}) // only a context makes it fail
	pause := max(time.Second, topShare*time.Since(began))
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last, t.due = found, time.Now().Add(pause)
	t.outdated = t.due.Add(pause + 5*time.Second)
	close(t.running)
	t.running = nil
}
