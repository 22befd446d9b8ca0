package locktable

import (
	"time"

	"github.com/zeebo/xxh3"

	"github.com/stile-lock/stile/server/internal/core/slab"
)

// Few grants and waiters have a value (SPEC.md 2.9). So values are stored apart, and
// the others pay only for a reference or a flag.

// grantExtras are the parts of a grant that are mostly zero. Many grants have the same value, such as
// the name of a host. They share their extras, so that the garbage collector has few of them to read.
type grantExtras struct {
	value  string
	waited time.Duration // in the queue
	uses   int
}

func (s *store) extrasOf(g *grant) grantExtras {
	if g.extras == 0 {
		return grantExtras{}
	}
	return *s.extras.At(g.extras)
}

func (s *store) valueOfGrant(g *grant) string { return s.extrasOf(g).value }

func (s *store) waited(g *grant) time.Duration { return s.extrasOf(g).waited }

func (s *store) setValueOfGrant(g *grant, value string) { s.setExtras(g, value, s.waited(g)) }

// setExtras replaces the extras of a grant.
func (s *store) setExtras(g *grant, value string, waited time.Duration) {
	if g.extras != 0 {
		s.releaseExtras(g.extras)
		g.extras = 0
	}
	if value == "" && waited == 0 {
		return
	}
	recent := s.recentExtrasWith(value, waited)
	if *recent == 0 || s.extras.At(*recent).value != value || s.extras.At(*recent).waited != waited {
		ref, extras := s.extras.New()
		extras.value, extras.waited = value, waited
		*recent = ref
	}
	g.extras = *recent
	s.extras.At(g.extras).uses++
}

func (s *store) releaseExtras(ref slab.Ref) {
	extras := s.extras.At(ref)
	extras.uses--
	if extras.uses > 0 {
		return
	}
	recent := s.recentExtrasWith(extras.value, extras.waited)
	if *recent == ref {
		*recent = 0
	}
	s.extras.Free(ref)
}

// recentExtrasWith returns where such extras are noted. Other extras may have taken the place.
func (s *store) recentExtrasWith(value string, waited time.Duration) *slab.Ref {
	if waited != 0 { // few grants have waited for the same time, so they all use one place
		return &s.recentWaited
	}
	return &s.recentValues[xxh3.HashString(value)%uint64(len(s.recentValues))]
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
