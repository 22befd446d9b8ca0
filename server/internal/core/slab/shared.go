package slab

import (
	"unsafe"

	"github.com/stile-lock/stile/protocol/invariants"
)

// Shared lets records without pointers refer to objects of the Go heap. Records that refer to the same
// object mostly get the same Ref, so the garbage collector has few pointers to follow.
//
// An object has its entry in direct, at a place that depends on its address. If another object has that
// place, the entry is in others. An object may have several entries, which is cheaper than a complete index.
type Shared[T any] struct {
	direct [sharedPlaces]sharedEntry[T]
	others Slab[sharedEntry[T]]
	recent [sharedPlaces]Ref // the newest entry in others for each place
}

type sharedEntry[T any] struct {
	object *T
	uses   int
}

const (
	sharedPlaces = 256

	// isDirect marks the Ref of a place in Shared.direct.
	isDirect Ref = 1 << 31
)

// Len returns the number of entries, which is 0 when every Add has had its Free.
func (s *Shared[T]) Len() int {
	n := s.others.Len()
	for i := range s.direct {
		n += min(1, s.direct[i].uses)
	}
	return n
}

// Add returns a reference to the object, or 0 for nil. Each call needs its own Free.
func (s *Shared[T]) Add(object *T) Ref {
	if object == nil {
		return 0
	}
	place := placeOf(object)
	r, e := Ref(place)|isDirect, &s.direct[place]
	if e.uses > 0 && e.object != object {
		r = s.recent[place]
		if r == 0 || s.others.At(r).object != object {
			r, _ = s.others.New()
			s.recent[place] = r
		}
		e = s.others.At(r)
	}
	e.object = object
	e.uses++
	return r
}

// At returns the object, or nil for 0.
func (s *Shared[T]) At(r Ref) *T {
	if r == 0 {
		return nil
	}
	return s.entry(r).object
}

// Free gives up a reference. It does nothing for 0.
func (s *Shared[T]) Free(r Ref) {
	if r == 0 {
		return
	}
	e := s.entry(r)
	e.uses--
	if e.uses > 0 {
		return
	}
	if r&isDirect != 0 {
		e.object = nil
		return
	}
	recent := &s.recent[placeOf(e.object)]
	if *recent == r {
		*recent = 0
	}
	s.others.Free(r)
}

func (s *Shared[T]) entry(r Ref) *sharedEntry[T] {
	if r&isDirect == 0 {
		return s.others.At(r)
	}
	e := &s.direct[r%sharedPlaces]
	if invariants.Enabled && e.uses == 0 {
		panic("slab: a shared object was used after it was freed")
	}
	return e
}

// placeOf relies on the address of an object in the heap staying the same.
func placeOf[T any](object *T) uint8 {
	address := uint64(uintptr(unsafe.Pointer(object)))
	return uint8(address * 0x9e3779b97f4a7c15 >> 56)
}
