package history

import (
	"bytes"
	"slices"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// A flood is a group with more new keys in a second than the table has places. Each of these keys would be
// replaced within that second, and writing it into a place would cost a cache miss. So the keys beyond that
// number pass through a short ring instead, which stays in the processor's caches.

const (
	// countedGroups is how many floods at a time are recognized.
	countedGroups = 8
	// ringKeys is how many of the latest keys of floods a Table has beside its places.
	ringKeys = 4
)

// arrivals counts the new keys of the most frequent groups in one second. A count may be too low, never too
// high, so no key is taken for part of another group's flood.
type arrivals struct {
	second locktable.Time
	counts [countedGroups]uint32
	groups [countedGroups]group
}

// floods counts a new key, and reports whether its group has had its number of places in this second.
func (a *arrivals) floods(g group, at locktable.Time) bool {
	second := at / 1e9 // a Time counts nanoseconds
	if second != a.second {
		*a = arrivals{second: second}
	}
	i := slices.Index(a.groups[:], g)
	if i < 0 {
		i = slices.Index(a.counts[:], slices.Min(a.counts[:]))
		a.groups[i], a.counts[i] = g, 0
	}
	a.counts[i]++
	return a.counts[i] > Keys
}

// ring has the latest keys of floods, each with its only grant.
type ring struct {
	next    uint32
	hashes  [ringKeys]uint32
	entries [ringKeys]ringEntry
}

type ringEntry struct {
	grant  Grant
	keyLen uint8 // 0: the entry is empty
	key    [protocol.MaxKey]byte
}

// add replaces the oldest key.
func (r *ring) add(key []byte, hash uint32, g *Grant) {
	i := r.next % ringKeys
	e := &r.entries[i]
	r.hashes[i] = hash
	e.grant = *g
	e.keyLen = uint8(copy(e.key[:], key))
	r.next++
}

// take removes a key and returns its grant, which is valid until the next add. It returns nil if the ring
// lacks the key.
func (r *ring) take(key []byte, hash uint32) *Grant {
	for i := range r.hashes {
		e := &r.entries[i]
		if r.hashes[i] == hash && bytes.Equal(e.key[:e.keyLen], key) {
			e.keyLen = 0
			return &e.grant
		}
	}
	return nil
}
