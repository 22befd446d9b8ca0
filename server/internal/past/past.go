// Package past remembers the latest grants of the latest keys, in a fixed amount of memory. Like the
// lock table it is pure: it does no I/O, reads no clock and starts nothing.
//
//   - recorder.go: when the end of a grant counts
//   - past.go: the memory
//   - group.go: which key is forgotten for a new one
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
	Uncertain    bool // another node may have been active, and may tell otherwise
}

func (g *Grant) account() int {
	if g.Owner == nil {
		return 0
	}
	return g.Owner.Number
}

// GrantOf returns a copy of what an Ending tells.
func GrantOf(e *locktable.Ending) Grant {
	return Grant{e.Token, e.Owner, e.Value, string(e.By), e.Waited, e.Since, e.Until, e.How, e.Finished, e.Copied, false}
}

// Table is the past of one shard. The zero value is empty. In the steady state it does not allocate.
type Table struct {
	sets   [sets]set // side by side, so that they stay in the processor's caches
	places [sets]*[ways]place
	adds   uint64
}

type set struct {
	hashes [ways]uint32
	groups [ways]group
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

// Add remembers a grant of the key with this hash.
func (t *Table) Add(key []byte, hash uint32, g *Grant) {
	s, places := &t.sets[hash%sets], t.places[hash%sets]
	if places == nil {
		places = new([ways]place)
		t.places[hash%sets] = places
	}
	i := 0
	for i < ways && (s.hashes[i] != hash || !bytes.Equal(places[i].key[:places[i].keyLen], key)) {
		i++
	}
	switch {
	case i == ways:
		newcomer := groupOf(key, g.account())
		i = s.victim(newcomer)
		s.hashes[i], s.groups[i] = hash, newcomer
		places[i].reuse(key)
	case g.Copied && places[i].has(g):
		return // a node that was active beside another one gets its own changes back
	default:
		s.groups[i] |= usedAgain
	}
	t.adds++
	s.usedAt[i] = t.adds
	p := &places[i]
	p.grants[PerKey-1-p.next] = *g
	p.count, p.next = min(p.count+1, PerKey), (p.next+1)%PerKey
}

func (p *place) has(g *Grant) bool {
	return slices.ContainsFunc(p.live(), func(o Grant) bool { return o.Token == g.Token && o.How == g.How && o.Finished == g.Finished })
}

func (p *place) reuse(key []byte) {
	p.keyLen, p.count, p.next = uint8(copy(p.key[:], key)), 0, 0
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
