package locktable

import "encoding/binary"

// leaseHeap has the deadlines of all grants, in a 4-ary heap like [heap]. Each grant knows its slot.
// The items have no pointers and are in pages, so that the heap grows without copying them.
//
// The newest items, up to maxNewLeases, wait unsorted at the end. Most leases are released
// soon after the grant: removing one there is cheap, even if a million longer leases are in
// the heap. The first item still comes before all others.
type leaseHeap struct {
	store  *store
	pages  []*[leasesPerPage]leaseItem
	n      int
	heaped int // the slots before it are the heap, the rest are the newest items

	unordered bool // see suspendOrder; heaped is 0 then
}

type leaseItem struct {
	due   [8]byte // see deadline; the alignment of a Time would make an item a third longer
	grant grantRef
}

// deadline is without store.leaseExtension.
func (it *leaseItem) deadline() Time { return Time(binary.LittleEndian.Uint64(it.due[:])) }

func (it *leaseItem) setDeadline(deadline Time) {
	binary.LittleEndian.PutUint64(it.due[:], uint64(deadline))
}

const (
	// maxNewLeases is how many leases wait before they go into the heap. A shard under load
	// grants about as many before the first is released.
	maxNewLeases = 32

	leasesPerPage   = 256
	spareLeasePages = 4

	// leaseOffset shifts the slots so that the four children of an item share a page.
	leaseOffset = 3
)

// before orders the items by their deadlines, and by their tokens if those are equal.
func (h *leaseHeap) before(a, b *leaseItem) bool {
	if a.due == b.due {
		return h.hasLowerToken(a, b)
	}
	return a.deadline() < b.deadline()
}

func (h *leaseHeap) hasLowerToken(a, b *leaseItem) bool {
	return h.store.grantAt(a.grant).token < h.store.grantAt(b.grant).token
}

func (h *leaseHeap) len() int { return h.n }

func (h *leaseHeap) at(slot int) *leaseItem {
	i := uint(slot + leaseOffset)
	return &h.pages[i/leasesPerPage][i%leasesPerPage]
}

// first returns the grant whose lease ends first; there must be one.
func (h *leaseHeap) first() *grant { return h.store.grantAt(h.at(0).grant) }

// put writes an item into a slot, and tells its grant.
func (h *leaseHeap) put(slot int, it leaseItem) {
	*h.at(slot) = it
	h.store.grantAt(it.grant).leaseSlot = int32(slot)
}

func (h *leaseHeap) push(g *grant, ref grantRef, deadline Time) {
	i := h.n
	if i+leaseOffset >= len(h.pages)*leasesPerPage {
		h.pages = append(h.pages, new([leasesPerPage]leaseItem))
	}
	h.n++
	it := h.at(i)
	it.grant = ref
	it.setDeadline(deadline)
	g.leaseSlot = int32(i)
	if h.unordered {
		return
	}
	if i-h.heaped < maxNewLeases && i > 0 {
		h.raiseNewest(i)
		return
	}
	for ; h.heaped <= i; h.heaped++ {
		h.up(h.heaped)
	}
}

// raiseNewest swaps one of the newest items with the first item if it comes before that.
func (h *leaseHeap) raiseNewest(i int) {
	it, first := *h.at(i), *h.at(0)
	if h.before(&it, &first) {
		h.put(0, it)
		h.put(i, first)
	}
}

// firstNewest returns the slot of the first of the newest items; there must be some.
func (h *leaseHeap) firstNewest() int {
	first, least := h.heaped, h.at(h.heaped)
	for i := first + 1; i < h.n; i++ {
		it := h.at(i)
		if it.deadline() < least.deadline() || it.due == least.due && h.hasLowerToken(it, least) { // before, without its call
			first, least = i, it
		}
	}
	return first
}

// remove removes the item in the slot.
func (h *leaseHeap) remove(slot int32) {
	i := int(slot)
	if i == 0 && h.heaped < h.n && !h.unordered {
		first := h.firstNewest()
		if h.heaped == 1 || !h.before(h.at(h.firstChild(0)), h.at(first)) {
			h.put(0, *h.at(first))
			i = first
		}
	}
	if i < h.heaped {
		h.heaped--
		if i != h.heaped {
			h.put(i, *h.at(h.heaped))
			h.fix(i)
			i = h.heaped
		}
	}
	h.n--
	if i != h.n {
		h.put(i, *h.at(h.n))
	}
	last := len(h.pages) - 1
	if h.n+leaseOffset < (last-spareLeasePages)*leasesPerPage { // after a burst
		h.pages[last] = nil
		h.pages = h.pages[:last]
	}
}

// move changes the deadline of the item in the slot.
func (h *leaseHeap) move(slot int32, deadline Time) {
	i := int(slot)
	h.at(i).setDeadline(deadline)
	if h.unordered {
		return
	}
	if i >= h.heaped {
		h.raiseNewest(i)
		return
	}
	h.fix(i)
	if i == 0 && h.heaped < h.n {
		h.raiseNewest(h.firstNewest())
	}
}

// suspendOrder makes push, move and remove leave the other items where they are. first must not be called before restoreOrder.
func (h *leaseHeap) suspendOrder() { h.unordered, h.heaped = true, 0 }

// restoreOrder makes a heap of all items.
func (h *leaseHeap) restoreOrder() {
	h.unordered, h.heaped = false, h.n
	for i := (h.n+2)/4 - 1; i >= 0; i-- { // the items that have children
		h.down(i)
	}
}

func (h *leaseHeap) fix(i int) {
	if !h.up(i) {
		h.down(i)
	}
}

func (h *leaseHeap) up(from int) (moved bool) {
	i, it := from, *h.at(from)
	for i > 0 && h.before(&it, h.at((i-1)/4)) {
		h.put(i, *h.at((i - 1) / 4))
		i = (i - 1) / 4
	}
	if i != from {
		h.put(i, it)
	}
	return i != from
}

func (h *leaseHeap) down(from int) {
	i, it := from, *h.at(from)
	for 4*i+1 < h.heaped {
		child := h.firstChild(i)
		if !h.before(h.at(child), &it) {
			break
		}
		h.put(i, *h.at(child))
		i = child
	}
	if i != from {
		h.put(i, it)
	}
}

// firstChild returns the slot of the child that comes first; there must be one.
func (h *leaseHeap) firstChild(i int) int {
	from := 4*i + 1
	at := uint(from + leaseOffset)
	children := h.pages[at/leasesPerPage][at%leasesPerPage:][:min(4, h.heaped-from)]
	first := 0
	for c := 1; c < len(children); c++ {
		it, least := &children[c], &children[first]
		if it.deadline() < least.deadline() || it.due == least.due && h.hasLowerToken(it, least) { // before, without its call
			first = c
		}
	}
	return from + first
}

// ordered reports whether the order is right.
func (h *leaseHeap) ordered() bool {
	if h.unordered {
		return h.heaped == 0
	}
	for i := 1; i < h.n; i++ {
		parent := (i - 1) / 4
		if i >= h.heaped {
			parent = 0
		}
		if h.before(h.at(i), h.at(parent)) {
			return false
		}
	}
	return h.heaped <= h.n && h.n-h.heaped <= maxNewLeases
}
