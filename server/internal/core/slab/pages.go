package slab

import (
	"math/bits"
	"slices"

	"github.com/stile-lock/stile/protocol/invariants"
)

// Ref names a record; 0 is none. A Slab never sets the highest bit, so its caller may use that.
//
// The lowest bits are the slot, counted from 1, and the next ones the page. Test builds add a stamp.
type Ref uint32

const (
	slotBits = 6
	maxSlots = 1<<slotBits - 1

	stampShift = 24
	maxStamp   = 127

	// pageBytes is small because a single record keeps its whole page in memory. Of Go's small size
	// classes, this one has the least overhead.
	pageBytes = 3072

	// The first keptPages stay when they are empty, and up to maxSpare others wait for reuse, so
	// that a steady load does not allocate.
	keptPages = 2
	maxSpare  = 12
)

func (r Ref) slot() int { return int(r&maxSlots) - 1 }

func (r Ref) page() int {
	if invariants.Enabled {
		r &= 1<<stampShift - 1
	}
	return int(r >> slotBits)
}

// pages hands out slots. It always takes the lowest free slot, so the last pages drain after a burst.
type pages[T any] struct {
	all       []page[T]
	firstOpen int      // all pages before it are full
	full      uint64   // page.used of a full page
	n         int      // slots in use
	fullPages []uint64 // a bit for each page
	spare     [][]T

	// Only in test builds.
	stamp  Ref
	stamps []uint8 // of each slot in use, by its Ref without the stamp
}

type page[T any] struct {
	items []T    // nil if the page was given back
	used  uint64 // a bit for each slot
}

// take returns a free slot. Every call passes the same size of a slot, in items and in bytes.
func (p *pages[T]) take(items, bytes int) Ref {
	i := p.firstOpen
	if i >= len(p.all) || p.all[i].used == p.full || p.all[i].items == nil {
		i = p.open(items, bytes)
	}
	pg := &p.all[i]
	slot := bits.TrailingZeros64(^pg.used)
	pg.used |= 1 << (slot & maxSlots)
	if pg.used == p.full {
		p.fullPages[i>>6] |= 1 << (i & 63)
	}
	p.n++
	r := Ref(i<<slotBits + slot + 1)
	if invariants.Enabled {
		return p.stamped(r)
	}
	return r
}

// open returns the first page that has a free slot, and gives it memory if it has none.
func (p *pages[T]) open(items, bytes int) int {
	word := p.firstOpen >> 6
	for word < len(p.fullPages) && ^p.fullPages[word] == 0 {
		word++
	}
	if word == len(p.fullPages) {
		p.fullPages = append(p.fullPages, 0)
	}
	i := word<<6 + bits.TrailingZeros64(^p.fullPages[word])
	if i == len(p.all) {
		p.addPage()
	}
	p.firstOpen = i
	pg, last := &p.all[i], len(p.spare)-1
	switch {
	case pg.items != nil:
	case last >= 0:
		pg.items = p.spare[last]
		p.spare[last] = nil
		p.spare = p.spare[:last]
	default:
		slots := min(max(1, pageBytes/bytes), maxSlots)
		p.full = 1<<slots - 1
		pg.items = make([]T, slots*items)
	}
	return i
}

func (p *pages[T]) addPage() {
	refBits := 31
	if invariants.Enabled {
		refBits = stampShift
	}
	if len(p.all) == 1<<(refBits-slotBits) {
		panic("slab: there are more records than a Ref can name")
	}
	p.all = append(p.all, page[T]{})
}

// release frees a slot, and does not write to it.
func (p *pages[T]) release(r Ref) {
	if invariants.Enabled {
		p.mustBeLive(r)
	}
	i := r.page()
	pg := &p.all[i]
	if pg.used == p.full {
		p.fullPages[i>>6] &^= 1 << (i & 63)
	}
	pg.used &^= 1 << (r.slot() & maxSlots)
	p.firstOpen = min(p.firstOpen, i)
	p.n--
	if pg.used == 0 && i >= keptPages {
		p.giveBack(pg)
	}
}

// giveBack takes the memory from an empty page, and shortens the list of pages.
func (p *pages[T]) giveBack(pg *page[T]) {
	if len(p.spare) < maxSpare {
		p.spare = append(p.spare, pg.items)
	}
	pg.items = nil
	n := len(p.all)
	for n > keptPages && p.all[n-1].items == nil {
		n--
	}
	p.all = p.all[:n]
	if cap(p.all) > 4*maxSpare && cap(p.all) > 4*n {
		p.all = slices.Clone(p.all)
	}
}

// stamped gives a slot that was just taken a new stamp, and returns its Ref with that stamp.
func (p *pages[T]) stamped(r Ref) Ref {
	for int(r) >= len(p.stamps) {
		p.stamps = append(p.stamps, 0)
	}
	p.stamp = p.stamp%maxStamp + 1
	p.stamps[r] = uint8(p.stamp)
	return r | p.stamp<<stampShift
}

func (p *pages[T]) mustBeLive(r Ref) {
	inUse := r.slot() >= 0 && r.page() < len(p.all) && p.all[r.page()].used>>r.slot()&1 != 0
	if !inUse || p.stamps[r&(1<<stampShift-1)] != uint8(r>>stampShift) {
		panic("slab: a record was used after it was freed")
	}
}
