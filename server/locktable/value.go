package locktable

import (
	"time"

	"github.com/zeebo/xxh3"

	"github.com/stile-lock/stile/protocol/invariants"
)

// Few grants and waiters have a value (SPEC.md 2.9). So values are stored apart, and
// the others pay only for a reference or a flag.

// grantExtras are the parts of a grant that are mostly zero.
type grantExtras struct {
	value  string
	waited time.Duration // in the queue
}

func (s *store) extrasOf(g *grant) grantExtras {
	if g.extras == 0 {
		return grantExtras{}
	}
	return *s.extras.At(g.extras)
}

// extrasFor returns the extras of a grant for writing. clearTermsOfGrant frees them.
func (s *store) extrasFor(g *grant) *grantExtras {
	if g.extras == 0 {
		g.extras, _ = s.extras.New()
	}
	return s.extras.At(g.extras)
}

func (s *store) valueOfGrant(g *grant) string { return s.extrasOf(g).value }

func (s *store) waited(g *grant) time.Duration { return s.extrasOf(g).waited }

func (s *store) setValueOfGrant(g *grant, value string) {
	if value != "" || g.extras != 0 {
		s.extrasFor(g).value = s.intern(value)
	}
}

// intern returns a recent string with the same bytes, or else the value. Many grants have the same
// value, such as the name of a host, and the garbage collector has to mark each copy of it.
func (s *store) intern(value string) string {
	recent := &s.recentValues[xxh3.HashString(value)%uint64(len(s.recentValues))]
	if *recent != value {
		*recent = value
	}
	return *recent
}

func (s *Shard) valueOfRequest(r *request) string {
	if !r.hasValue {
		return ""
	}
	return s.requestValues[r]
}

func (s *Shard) setValueOfRequest(r *request, value string) {
	if value != "" {
		s.requestValues[r] = value
	} else if r.hasValue {
		delete(s.requestValues, r)
	}
	r.hasValue = value != ""
}

// Finish turns the grant into a record with this value, which must not be empty (SPEC.md 4.8).
// It returns the new lease, or false if the key isn't held with this token.
func (s *Shard) Finish(now Time, session Session, key []byte, token uint64, lease time.Duration, value string) (time.Duration, bool) {
	s.begin(now)
	s.mustServe()
	if invariants.Enabled {
		defer s.check()
	}
	lock := s.find(key)
	if lock == nil {
		return 0, false
	}
	defer s.freeIfUnused(lock)
	g := s.holderWith(lock, token)
	if g == nil {
		return 0, false
	}
	if !g.record && !s.inherited(g) {
		s.stats.Hold.Observe(time.Duration(s.now - g.since))
	}
	if lease == 0 {
		lease = s.cfg.DefaultLease
	}
	lease = min(lease, (s.cfg.MaxLease + s.cfg.MaxLease/12).Truncate(time.Millisecond))
	s.setDeadline(g, s.now+Time(lease))
	s.setValueOfGrant(g, value)
	s.report(g, Released, true, nil)
	g.record = true
	g.notify(session)
	if s.cfg.Record {
		s.changes = append(s.changes, s.grantChange(g, s.now))
	}
	return lease, true
}
