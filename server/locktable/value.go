package locktable

import (
	"time"

	"github.com/stile-lock/stile/protocol/invariants"
)

// Few grants and waiters have a value (SPEC.md 2.9). So values are in maps of the shard, and
// the others pay only for a flag.

func (s *Shard) valueOfGrant(g *grant) string {
	if !g.hasValue {
		return ""
	}
	return s.grantValues[g]
}

func (s *Shard) setValueOfGrant(g *grant, value string) {
	if value != "" {
		s.grantValues[g] = value
	} else if g.hasValue {
		delete(s.grantValues, g)
	}
	g.hasValue = value != ""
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
	g := lock.grant(token)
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
