// Package past remembers the latest grants of the latest keys, in a fixed amount of memory.
package past

import (
	"bytes"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/locktable"
)

const (
	// PerKey is how many grants of a key are remembered. So a busy key pushes out no other one.
	PerKey = 10
	// Keys is how many keys a Table has at most. A key can be in one of `ways` places.
	Keys       = sets * ways
	sets, ways = 16, 8
)

// Grant is one that has ended; see locktable.Ending.
type Grant struct {
	Token        uint64
	Owner        *locktable.Owner
	Value, By    string
	Waited       time.Duration
	Since, Until locktable.Time
	How          locktable.EndKind
	Finished     bool
	Copied       bool
}

// GrantOf returns a copy of what an Ending tells.
func GrantOf(e *locktable.Ending) Grant {
	return Grant{e.Token, e.Owner, e.Value, string(e.By), e.Waited, e.Since, e.Until, e.How, e.Finished, e.Copied}
}

// Table is the past of one shard. The zero value is empty. In the steady state it does not allocate.
type Table struct {
	sets   [sets]set // side by side, so that they stay in the processor's caches
	places [sets]*[ways]place
	adds   uint64
}

type set struct {
	hashes [ways]uint32
	kinds  [ways]kind
	usedAt [ways]uint64 // 0: the place is empty
}

// place is a key with its grants. These are a ring that fills from the end, so a key with one
// grant, as in a flood, touches only neighbouring cache lines.
type place struct {
	grants              [PerKey]Grant
	count, next, keyLen uint8
	key                 [protocol.MaxKey]byte
}

func (p *place) live() []Grant { return p.grants[PerKey-p.count:] }

// kind groups keys by their account, their first word, and whether they have a digit. A new key
// takes the place of one of the most numerous kind, so that a million orders leave a nightly job alone.
type kind struct{ account, stem uint16 }

func kindOf(e *locktable.Ending) (k kind) {
	if e.Owner != nil {
		k.account = uint16(e.Owner.Number)
	}
	letters := 0
	for letters < len(e.Key) && isLetter(e.Key[letters]) {
		letters++
	}
	// Letters before a digit or the end may be the beginning of an id.
	if letters < len(e.Key) && !isDigit(e.Key[letters]) {
		for _, c := range e.Key[:letters] {
			k.stem = k.stem*31 + uint16(c)
		}
	}
	if k.stem *= 2; slices.ContainsFunc(e.Key[letters:], isDigit) {
		k.stem++
	}
	return k
}

func isLetter(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' }
func isDigit(c byte) bool  { return '0' <= c && c <= '9' }

// Add remembers a grant.
func (t *Table) Add(e *locktable.Ending) {
	hash := e.Hash
	s, places := &t.sets[hash%sets], t.places[hash%sets]
	if places == nil {
		places = new([ways]place)
		t.places[hash%sets] = places
	}
	i := 0
	for i < ways && (s.hashes[i] != hash || !bytes.Equal(places[i].key[:places[i].keyLen], e.Key)) {
		i++
	}
	if i == ways {
		k := kindOf(e)
		i = s.victim(k)
		s.hashes[i], s.kinds[i] = hash, k
		places[i].reuse(e.Key)
	}
	t.adds++
	s.usedAt[i] = t.adds
	p := &places[i]
	// A node in quorum mode may read its log again.
	if e.Copied && slices.ContainsFunc(p.live(), func(g Grant) bool { return g.Token == e.Token && g.How == e.How }) {
		return
	}
	p.grants[PerKey-1-p.next] = GrantOf(e)
	p.count, p.next = min(p.count+1, PerKey), (p.next+1)%PerKey
}

func (p *place) reuse(key []byte) {
	p.keyLen, p.count, p.next = uint8(copy(p.key[:], key)), 0, 0
}

// victim returns an empty place, or else the least recently used one of the account and then the
// kind with the most keys. The new key counts too.
func (s *set) victim(newcomer kind) (best int) {
	most := 0
	for i, k := range s.kinds {
		if s.usedAt[i] == 0 {
			return i
		}
		if i > 0 && k == s.kinds[best] { // as in a flood
			if s.usedAt[i] < s.usedAt[best] {
				best = i
			}
			continue
		}
		crowd := likeness(k, newcomer)
		for _, other := range s.kinds {
			crowd += likeness(k, other)
		}
		if crowd > most || crowd == most && s.usedAt[i] < s.usedAt[best] {
			best, most = i, crowd
		}
	}
	return best
}

func likeness(a, b kind) int {
	switch {
	case a == b:
		return 2*ways + 1
	case a.account == b.account:
		return 2 * ways
	}
	return 0
}

// Each calls f for the grants of the keys that match.
func (t *Table) Each(match func(key []byte) bool, f func(key []byte, g *Grant)) {
	for _, places := range t.places {
		for i := 0; places != nil && i < ways; i++ {
			p := &places[i]
			if key := p.key[:p.keyLen]; len(key) > 0 && match(key) {
				for j := range p.live() {
					f(key, &p.live()[j])
				}
			}
		}
	}
}
