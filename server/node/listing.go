package node

import (
	"bytes"
	"context"
	"iter"
	"math"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"

	"github.com/stile-lock/stile/server/locktable"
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

// Keys returns a page of the held keys, in bytewise order. next is the After of the next page, nil
// if there is none. A key that is granted after the first page was asked for may be missing.
func (n *Node) Keys(ctx context.Context, q Query) (page []Key, next []byte, err error) {
	if len(q.After) == 0 && n.isLarge() {
		// Most listings end with their first page, which needs no index.
		found, err := n.newSurvey(q.selection(), 0, min(q.Limit, math.MaxInt-spareKeys)+spareKeys).run(ctx)
		if err != nil {
			return nil, nil, err
		}
		page, next = n.pageOfFindings(found, q)
		return page, next, nil
	}
	keys, err := n.index.sorted(ctx, n, q.After)
	if err != nil {
		return nil, nil, err
	}
	prefix, after := string(q.Prefix), string(q.After)
	keys = keys[sort.Search(len(keys), func(i int) bool { return keys[i] >= prefix && keys[i] > after }):]
	page, next = n.pageOf(q, func(yield func([]byte) bool) {
		for _, key := range keys {
			if !strings.HasPrefix(key, prefix) || !yield([]byte(key)) {
				return
			}
		}
	})
	if next != nil {
		n.index.expect(next)
	}
	return page, next, nil
}

// RecentKeys is Keys for a viewer. In a large table a page of up to 100 keys is chosen by a recent scan, so it
// lacks the keys that were granted since.
func (n *Node) RecentKeys(ctx context.Context, q Query, by Viewer) (page []Key, next []byte, scan Scan, err error) {
	if !n.sharesScans(q.selection(), q.Limit, by) {
		page, next, err = n.Keys(ctx, q)
		return page, next, Scan{}, err
	}
	found, scan, err := n.scans.recent(ctx, n, q.selection(), by)
	if err != nil {
		return nil, nil, scan, err
	}
	page, next = n.pageOfFindings(found, q)
	return page, next, scan, nil
}

func (q *Query) selection() selection { return selection{q.Prefix, q.After, q.Only} }

// pageOfFindings returns a page of the first keys. It is short if many of them were released since.
func (n *Node) pageOfFindings(found *findings, q Query) (page []Key, next []byte) {
	page, next = n.pageOf(q, func(yield func([]byte) bool) {
		for _, key := range found.first {
			if !yield(bytes.Clone(key)) {
				return
			}
		}
	})
	if next == nil && found.more {
		next = bytes.Clone(found.first[len(found.first)-1])
	}
	return page, next
}

// pageOf returns the first keys that are still held. next is nil if there is no further one.
func (n *Node) pageOf(q Query, keys iter.Seq[[]byte]) (page []Key, next []byte) {
	wall, listed := n.wall(), 0
	for key := range keys {
		if q.Only != nil && !q.Only(key) {
			continue
		}
		k, ok := n.look(key, q.Waiters, wall)
		if !ok {
			continue
		}
		if len(page) == q.Limit || listed >= q.MaxWaiters && len(page) > 0 {
			return page, bytes.Clone(page[len(page)-1].Key)
		}
		page, listed = append(page, k), listed+len(k.Waiters)
	}
	return page, nil
}

const (
	// spareKeys is how many more keys than its limit a first page collects, as some are released meanwhile.
	spareKeys = 1000
	// indexFor is how long an index that nobody uses is kept.
	indexFor = 10 * time.Second
	// maxContinued is how many listings can be under way with the same index.
	maxContinued = 1024
)

// keyIndex has the held keys in order, while somebody lists them. The lock table has no order, which
// would slow every acquire. So a listing sorts all keys once, and its further pages use that.
type keyIndex struct {
	mu        sync.Mutex
	keys      []string // never changed, only replaced
	additions uint64   // of the table before the keys were read
	continued map[string]bool
	forget    *time.Timer // nil: there is no index
}

// sorted returns the keys for a page after this key. They are up to date unless the page continues
// a listing.
func (x *keyIndex) sorted(ctx context.Context, n *Node, after []byte) ([]string, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	additions := uint64(0)
	for _, sh := range n.shards {
		sh.mu.Lock()
		additions += sh.table.Additions()
		sh.mu.Unlock()
	}
	if x.forget == nil {
		x.forget, x.continued = time.AfterFunc(indexFor, x.clear), map[string]bool{}
	} else if x.forget.Reset(indexFor); x.continued[string(after)] || additions == x.additions {
		delete(x.continued, string(after))
		return x.keys, nil
	}
	// This goes on if the caller gives up: its next try then has the result.
	x.keys, x.additions = n.sortedKeys(), additions
	x.forget.Reset(indexFor)
	return x.keys, nil
}

// expect notes that a listing will continue after this key.
func (x *keyIndex) expect(after []byte) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.continued) >= maxContinued {
		clear(x.continued)
	}
	if x.continued != nil {
		x.continued[string(after)] = true
	}
}

func (x *keyIndex) clear() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.keys, x.continued, x.forget = nil, nil, nil
}

func (n *Node) sortedKeys() []string {
	keys := make([]string, 0, n.Status().Held)
	var block strings.Builder // an allocation for each key would take longer than the sorting
	_ = n.eachHolding(context.Background(), func(h *locktable.Holding) {
		if block.Cap()-block.Len() < len(h.Key) {
			block = strings.Builder{}
			block.Grow(64 << 10)
		}
		block.Write(h.Key)
		keys = append(keys, block.String()[block.Len()-len(h.Key):])
	})
	slices.Sort(keys)
	return slices.Compact(keys) // a key that was released and granted again may be there twice
}
