package node

import (
	"bytes"
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/serving/listing"
)

// Query says which keys Keys returns.
type Query struct {
	Prefix  []byte
	After   []byte // only keys that come after it
	Limit   int    // how many keys, at least 1
	Waiters int    // how many waiters of each key, and how many further holders

	// MaxWaiters is how many waiters a page may have in all. A page that reaches it ends,
	// even with fewer keys than Limit.
	MaxWaiters int

	Only func(key []byte) bool // leaves other keys out; may be nil
}

// TopQuery says which keys RecentTop returns.
type TopQuery struct {
	Prefix  []byte
	Most    int // how many busiest and how many longest
	Waiters int // how many waiters of each key

	Only func(key []byte) bool // as in Query
}

// Viewer is who asks for keys that a background scan has chosen.
type Viewer struct {
	// Account names the Only of the query: queries with the same Account must select the same keys with it.
	// It is "" if Only is nil.
	Account string
	// Wait makes the caller wait for a scan if there is no recent one.
	Wait bool
}

// Scan tells how the keys of a result were chosen. It is zero for a small table, which is read for each caller.
type Scan struct {
	At      time.Time // when the scan began; zero if none has ended yet
	Pending bool      // there is no recent scan, so keys may be missing; one is under way
}

// Keys returns a page of the held keys, in bytewise order. next is the After of the next page, nil
// if there is none. A key that is granted after the first page was asked for may be missing.
func (n *Node) Keys(ctx context.Context, q Query) (page []Key, next []byte, err error) {
	candidates, err := n.lister.Page(ctx, q.selection(), q.Limit)
	if err != nil {
		return nil, nil, err
	}
	page, next = n.fillPage(q, candidates)
	return page, next, nil
}

// RecentKeys is Keys for a viewer. In a large table a page of up to 100 keys is chosen by a recent scan, so it
// lacks the keys that were granted since.
func (n *Node) RecentKeys(ctx context.Context, q Query, by Viewer) (page []Key, next []byte, scan Scan, err error) {
	candidates, chosenBy, err := n.lister.RecentPage(ctx, q.selection(), q.Limit, listing.Viewer(by))
	if err != nil {
		return nil, nil, Scan{}, err
	}
	page, next = n.fillPage(q, candidates)
	return page, next, n.scanOf(chosenBy), nil
}

func (q *Query) selection() listing.Selection {
	return listing.Selection{Prefix: q.Prefix, After: q.After, Only: q.Only}
}

func (n *Node) fillPage(q Query, candidates listing.Candidates) (page []Key, next []byte) {
	waiters := 0
	for k := range n.stillHeld(candidates.Keys, q.Waiters, n.wall()) {
		hasAllWaiters := len(page) > 0 && waiters >= q.MaxWaiters
		if len(page) == q.Limit || hasAllWaiters {
			return page, candidates.Next(page[len(page)-1].Key)
		}
		page = append(page, k)
		waiters += len(k.Waiters)
	}
	return page, candidates.Next(nil)
}

// RecentTop returns the keys with the most waiters, and those that have been held for the longest time. In a large table
// a recent scan chooses them, unless the query has a Most above 100, or an Only without an account. What is told of each
// key is current.
func (n *Node) RecentTop(ctx context.Context, q TopQuery, by Viewer) (busiest, longest []Key, scan Scan, err error) {
	of := listing.Selection{Prefix: q.Prefix, Only: q.Only}
	byQueue, byAge, chosenBy, err := n.lister.Top(ctx, of, q.Most, listing.Viewer(by))
	if err != nil {
		return nil, nil, Scan{}, err
	}
	wall := n.wall()
	first := func(chosen iter.Seq[[]byte]) (keys []Key) {
		for k := range n.stillHeld(chosen, q.Waiters, wall) {
			if len(keys) >= q.Most {
				break
			}
			keys = append(keys, k)
		}
		return keys
	}
	busiest, longest = first(byQueue), first(byAge)
	slices.SortStableFunc(busiest, func(a, b Key) int { return cmp.Or(b.Waiting-a.Waiting, bytes.Compare(a.Key, b.Key)) })
	slices.SortStableFunc(longest, func(a, b Key) int { return cmp.Or(a.Since.Compare(b.Since), bytes.Compare(a.Key, b.Key)) })
	return busiest, longest, n.scanOf(chosenBy), nil
}

// stillHeld looks up each key, with so many of its waiters, and leaves out those that are free.
func (n *Node) stillHeld(keys iter.Seq[[]byte], waiters int, wall wall) iter.Seq[Key] {
	return func(yield func(Key) bool) {
		for key := range keys {
			k, held := n.look(key, waiters, wall)
			if held && !yield(k) {
				return
			}
		}
	}
}

func (n *Node) scanOf(s listing.Scan) Scan {
	scan := Scan{Pending: s.Pending}
	if s.Ended {
		scan.At = n.wall().at(s.Began)
	}
	return scan
}

// Ages tells how old the oldest grant that is no record is, and the oldest request at the head of a queue.
// An age is 0 if there is no such grant or request, and nil if it is unknown.
type Ages struct {
	Grant, Waiter *time.Duration
	// Scan is the time since the start of the scan that has found them: 0 for a small table.
	Scan *time.Duration
	// Job is like Grant, but leaves out shares, and keys that seem to have an elected leader.
	Job *time.Duration
}

// Ages never waits for a scan of a large table. If the grant or request that the last scan has found is still
// there, its age is current. Otherwise the age is the one that the scan has seen.
func (n *Node) Ages() Ages { return Ages(n.lister.Ages()) }

// listedTable is the listing.Table of a node.
type listedTable struct{ Table }

func (t listedTable) Read(shard int, f func(*locktable.Shard)) {
	sh := t.n.shards[shard]
	sh.mu.Lock()
	defer sh.mu.Unlock()
	f(sh.table)
}
