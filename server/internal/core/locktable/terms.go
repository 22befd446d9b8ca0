package locktable

import (
	"time"
)

// terms are what a client asks for beside the key and the times. They pass as a whole from the request
// to its waiter, to its grant, to the standbys and back, so that no step can lose a part of them.
//
// Waiters and grants store the parts separately, because few of them have a value (see value.go).
type terms struct {
	share uint16 // how many may hold the key together; 0 for a lock
	value string
	owner *Owner // may be nil
}

func (a *Acquire) terms() terms { return terms{a.Share, a.Value, a.Owner} }

func (s *Shard) termsOfRequest(r *request) terms {
	return terms{r.share, s.requestValues.of(r), r.owner}
}

func (s *Shard) termsOfGrant(g *grant) terms {
	return terms{s.shareOf(g), s.valueOfGrant(g), s.ownerOfGrant(g)}
}

func (s *Shard) termsOfChange(c *Change) terms { return terms{c.Share, c.Value, s.ownerOf(c)} }

// setTermsOfRequest also moves the request to the count of the new owner's account.
func (s *Shard) setTermsOfRequest(r *request, t terms) {
	s.usage.add(r.owner, 0, -1)
	s.usage.add(t.owner, 0, 1)
	r.share, r.owner = t.share, t.owner
	s.requestValues.set(r, t.value)
}

// setTermsOfGrant is for a new grant. clearTermsOfGrant reverses it.
func (s *Shard) setTermsOfGrant(g *grant, t terms, waited time.Duration) {
	s.usage.add(t.owner, 1, 0)
	g.terms = s.owners.Add(t.owner)
	if t.value != "" || waited != 0 || t.share != 0 {
		s.setExtras(g, grantExtras{t.value, waited, g.terms, t.share})
	}
}

func (s *Shard) clearTermsOfGrant(g *grant) {
	owner := s.ownerRef(g)
	s.usage.add(s.owners.At(owner), -1, 0)
	s.owners.Free(owner)
	s.dropExtras(g)
}

func (s *Shard) setTermsOfChange(c *Change, t terms) {
	c.Share, c.Value = t.share, t.value
	c.Owner = s.labelOf(t.owner)
}
