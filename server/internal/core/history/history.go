// Package history keeps the latest grants of the latest keys, in a fixed amount of memory. Like the
// lock table it is pure: it does no I/O, reads no clock and starts nothing.
//
//   - recorder.go: when the end of a grant enters the history and the audit log
//   - history.go: the memory
//   - group.go: which key is forgotten for a new one
//   - flood.go: the keys that come too fast to get a place
package history

import (
	"bytes"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

const (
	// PerKey is how many grants of a key are remembered. So a busy key pushes out no other one.
	PerKey = 10
	// Keys is how many keys have a place in a Table. A key can be in one of `ways` places.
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

// set makes the grant a copy of what an Ending tells. Field by field is faster than a literal, which the
// compiler would build elsewhere and then copy.
func (g *Grant) set(e *locktable.Ending) {
	g.Token, g.Owner = e.Token, e.Owner
	g.Value, g.Waited = e.Value, e.Waited
	g.By = ""
	if len(e.By) > 0 {
		g.By = string(e.By)
	}
	g.Since, g.Until = e.Since, e.Until
	g.How, g.Finished = e.How, e.Finished
	g.Copied, g.Uncertain = e.Copied, false
}

// Table is the history of one shard. The zero value is empty. In the steady state it does not allocate.
type Table struct {
	hashes   [sets][ways]uint32 // side by side, so that they stay in the processor's caches
	arrivals arrivals
	ring     ring

	sets   [sets]set
	places [sets]*[ways]place
	adds   uint64
}

type set struct {
	groups [ways]group
	usedAt [ways]uint64 // 0: the place is empty
}

// place is a key with its grants. These are a ring that fills from the end, so a key with one
// grant touches only neighbouring cache lines.
type place struct {
	grants              [PerKey]Grant
	count, next, keyLen uint8
	key                 [protocol.MaxKey]byte
}

func (p *place) live() []Grant { return p.grants[PerKey-p.count:] }

// Add remembers a grant of the key with this hash.
func (t *Table) Add(key []byte, hash uint32, g *Grant) {
	i := t.find(key, hash)
	if i < 0 {
		first := t.ring.take(key, hash)
		if first == nil {
			t.addNew(key, hash, g)
			return
		}
		i = t.place(key, hash, groupOf(key, first.account()))
		t.push(hash, i, first)
	}
	if g.Copied && t.places[hash%sets][i].has(g) {
		return // a node that was active beside another one gets its own changes back
	}
	t.sets[hash%sets].groups[i] |= usedAgain
	t.push(hash, i, g)
}

// find returns the place of a key in its set, or -1.
func (t *Table) find(key []byte, hash uint32) int {
	for i, other := range &t.hashes[hash%sets] {
		if other != hash || t.places[hash%sets] == nil {
			continue
		}
		p := &t.places[hash%sets][i]
		if bytes.Equal(p.key[:p.keyLen], key) {
			return i
		}
	}
	return -1
}

// addNew remembers the first grant of a key.
func (t *Table) addNew(key []byte, hash uint32, g *Grant) {
	newcomer := groupOf(key, g.account())
	if t.arrivals.floods(newcomer, g.Until) {
		t.ring.add(key, hash, g)
		return
	}
	t.push(hash, t.place(key, hash, newcomer), g)
}

// place gives a key a place in its set, and returns that place.
func (t *Table) place(key []byte, hash uint32, newcomer group) int {
	if t.places[hash%sets] == nil {
		t.places[hash%sets] = new([ways]place)
	}
	s := &t.sets[hash%sets]
	i := s.victim(newcomer)
	t.hashes[hash%sets][i], s.groups[i] = hash, newcomer
	t.places[hash%sets][i].reuse(key)
	return i
}

// push adds a grant to a place in the set of the hash.
func (t *Table) push(hash uint32, i int, g *Grant) {
	t.adds++
	t.sets[hash%sets].usedAt[i] = t.adds
	p := &t.places[hash%sets][i]
	p.grants[PerKey-1-p.next] = *g
	p.count, p.next = min(p.count+1, PerKey), (p.next+1)%PerKey
}

func (p *place) has(g *Grant) bool {
	return slices.ContainsFunc(p.live(), func(o Grant) bool { return o.Token == g.Token && o.How == g.How && o.Finished == g.Finished })
}

func (p *place) reuse(key []byte) {
	p.keyLen = uint8(copy(p.key[:], key))
	p.count, p.next = 0, 0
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
	for i := range t.ring.entries {
		e := &t.ring.entries[i]
		if e.keyLen > 0 && match(e.key[:e.keyLen]) {
			f(e.key[:e.keyLen], &e.grant)
		}
	}
}
