package locktable

import (
	"time"

	"github.com/zeebo/xxh3"

	"github.com/stile-lock/stile/server/internal/core/slab"
)

// Few grants and waiters have a value (SPEC.md 2.9). So values are stored apart, and
// the others pay only for a reference or a flag.

// grantExtras are the parts of a grant that are mostly zero. A grant has room for one reference, so the extras also take
// over the reference to its owner.
type grantExtras struct {
	value  string
	waited time.Duration // in the queue
	owner  slab.Ref      // each grant has its own use of store.owners, with or without extras
	share  uint16        // how many may hold the key together; 0 for a lock
}

// sharedExtras are extras in the store. Many grants have the same value, such as the name of a host. They share their
// extras, so that the garbage collector has few of them to read.
type sharedExtras struct {
	grantExtras
	uses  int32
	place uint16 // in store.recentExtras
}

// extrasOf also returns the owner of a grant without extras.
func (s *store) extrasOf(g *grant) grantExtras {
	if g.flags&hasExtras == 0 {
		return grantExtras{owner: g.terms}
	}
	return s.extras.At(g.terms).grantExtras
}

func (s *store) ownerRef(g *grant) slab.Ref {
	if g.flags&hasExtras == 0 {
		return g.terms
	}
	return s.extras.At(g.terms).owner
}

func (s *store) shareOf(g *grant) uint16 {
	if g.flags&hasExtras == 0 {
		return 0
	}
	return s.extras.At(g.terms).share
}

func (s *store) valueOfGrant(g *grant) string { return s.extrasOf(g).value }

func (s *store) waited(g *grant) time.Duration { return s.extrasOf(g).waited }

func (s *store) setValueOfGrant(g *grant, value string) {
	extras := s.extrasOf(g)
	extras.value = value
	s.setExtras(g, extras)
}

// setExtras replaces the extras and the owner of a grant.
func (s *store) setExtras(g *grant, extras grantExtras) {
	s.dropExtras(g)
	if extras.value == "" && extras.waited == 0 && extras.share == 0 {
		g.terms = extras.owner
		return
	}
	place := extras.place()
	ref := s.recentExtras[place]
	if ref == 0 || s.extras.At(ref).grantExtras != extras {
		var shared *sharedExtras
		ref, shared = s.extras.New()
		shared.grantExtras, shared.place = extras, place
		s.recentExtras[place] = ref
	}
	s.extras.At(ref).uses++
	g.terms = ref
	g.flags |= hasExtras
}

// dropExtras leaves the grant with neither extras nor an owner.
func (s *store) dropExtras(g *grant) {
	if g.flags&hasExtras != 0 {
		s.releaseExtras(g.terms)
	}
	g.terms = 0
	g.flags &^= hasExtras
}

func (s *store) releaseExtras(ref slab.Ref) {
	shared := s.extras.At(ref)
	shared.uses--
	if shared.uses > 0 {
		return
	}
	if s.recentExtras[shared.place] == ref {
		s.recentExtras[shared.place] = 0
	}
	s.extras.Free(ref)
}

// placeOfWaited is the last place in store.recentExtras. Few grants have waited for the same time, so they all use that place.
const placeOfWaited = 256

// place returns where such extras are noted in store.recentExtras. Other extras may have taken the place.
func (e *grantExtras) place() uint16 {
	if e.waited != 0 {
		return placeOfWaited
	}
	hash := uint64(e.owner) + uint64(e.share)
	if e.value != "" {
		hash += xxh3.HashString(e.value)
	}
	return uint16(hash % placeOfWaited)
}

// requestValues has the values of the requests whose flag hasValue is set. The flag spares the others a lookup.
type requestValues map[*request]string

func (v requestValues) of(r *request) string {
	if !r.hasValue {
		return ""
	}
	return v[r]
}

func (v requestValues) set(r *request, value string) {
	if value != "" {
		v[r] = value
	} else if r.hasValue {
		delete(v, r)
	}
	r.hasValue = value != ""
}
