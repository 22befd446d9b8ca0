package listing

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

const (
	// indexFor is how long an index that nobody uses is kept.
	indexFor = 10 * time.Second
	// maxContinued is how many listings can be under way with the same index.
	maxContinued = 1024
)

// index has the held keys in order, while somebody lists them. The lock table has no order, which
// would slow every acquire. So a listing sorts all keys once, and its further pages use that.
type index struct {
	table table

	mu        sync.Mutex
	keys      []string        // never changed, only replaced
	additions uint64          // of the table before the keys were read
	continued map[string]bool // the keys after which a listing will continue
	forget    *time.Timer     // nil: there is no index
}

// sorted returns the keys for a page after this key. They are up to date unless the page continues a listing.
func (x *index) sorted(ctx context.Context, after []byte) ([]string, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	err := ctx.Err()
	if err != nil {
		return nil, err
	}
	additions := x.table.additions()
	usable := false
	if x.forget == nil {
		x.forget = time.AfterFunc(indexFor, x.clear)
		x.continued = map[string]bool{}
	} else {
		x.forget.Reset(indexFor)
		usable = x.continued[string(after)] || additions == x.additions
	}
	if usable {
		delete(x.continued, string(after))
		return x.keys, nil
	}
	// This goes on if the caller gives up: its next try then has the result.
	x.keys, x.additions = x.table.sortedKeys(), additions
	x.forget.Reset(indexFor)
	return x.keys, nil
}

// expect notes that a listing will continue after this key.
func (x *index) expect(after []byte) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.continued) >= maxContinued {
		clear(x.continued)
	}
	if x.continued != nil {
		x.continued[string(after)] = true
	}
}

func (x *index) clear() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.keys = nil
	x.continued = nil
	x.forget = nil
}

// additions changes whenever a key is added.
func (t table) additions() (sum uint64) {
	for i := range t.Shards() {
		t.Read(i, func(s *locktable.Shard) { sum += s.Additions() })
	}
	return sum
}

func (t table) sortedKeys() []string {
	keys := make([]string, 0, t.sum((*locktable.Shard).Held))
	var block strings.Builder // an allocation for each key would take longer than the sorting
	_ = t.each(context.Background(), func(h *locktable.Holding) {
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
