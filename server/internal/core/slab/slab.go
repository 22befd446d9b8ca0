package slab

import (
	"iter"
	"math/bits"
	"unsafe"

	"github.com/stile-lock/stile/protocol/invariants"
)

// Slab stores records of one type.
type Slab[T any] struct{ pages pages[T] }

// Len returns the number of records.
func (s *Slab[T]) Len() int { return s.pages.n }

// New adds a record with the zero value.
func (s *Slab[T]) New() (Ref, *T) {
	var zero T
	r := s.pages.take(1, int(unsafe.Sizeof(zero)))
	return r, s.At(r)
}

// At returns a record that has not been freed.
func (s *Slab[T]) At(r Ref) *T {
	if invariants.Enabled {
		s.pages.mustBeLive(r)
	}
	return &s.pages.all[r.page()].items[r.slot()]
}

// Free removes a record. A pointer to the record reads the zero value until New reuses the slot.
func (s *Slab[T]) Free(r Ref) {
	var zero T
	*s.At(r) = zero
	s.pages.release(r)
}

// Cursor is a position in a Slab, which may change while the cursor is in use. The cursor visits each
// record exactly once that stays from its start to its end. It may visit the others or not.
type Cursor struct {
	next, end int // page<<slotBits + slot
}

// Cursor returns a cursor before the first record. It ends with the pages that exist now, so it
// ends however fast the slab grows.
func (s *Slab[T]) Cursor() Cursor { return Cursor{end: len(s.pages.all) << slotBits} }

// More reports whether Next would return a record.
func (s *Slab[T]) More(c *Cursor) bool {
	for end := min(c.end, len(s.pages.all)<<slotBits); c.next < end; c.next = (c.next | maxSlots) + 1 {
		left := s.pages.all[c.next>>slotBits].used >> (c.next & maxSlots)
		if left != 0 {
			c.next += bits.TrailingZeros64(left)
			return true
		}
	}
	c.end = 0
	return false
}

// Next returns the next record, or nil at the end.
func (s *Slab[T]) Next(c *Cursor) *T {
	if !s.More(c) {
		return nil
	}
	record := &s.pages.all[c.next>>slotBits].items[c.next&maxSlots]
	c.next++
	return record
}

// All iterates over the records, as a Cursor does.
func (s *Slab[T]) All() iter.Seq[*T] {
	return func(yield func(*T) bool) {
		c := s.Cursor()
		for record := s.Next(&c); record != nil; record = s.Next(&c) {
			if !yield(record) {
				return
			}
		}
	}
}
