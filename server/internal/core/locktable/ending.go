package locktable

import "time"

// Ending tells of a grant that has ended, or has become a record.
type Ending struct {
	Key          []byte
	Hash         uint32 // of the key, for this shard
	Token        uint64
	Owner        *Owner // nil if it is unknown
	Value        string
	Waited       time.Duration
	Since, Until Time
	Renewed      Time // if How is Expired: about when a client last renewed it at this node, or else Since
	How          EndKind
	Finished     bool   // it has become a record; How has no meaning
	By           []byte // who has broken it

	// Copied is true if another node has ended the grant.
	Copied bool
}

// OnEnd has f called for each grant that ends, except those that no client was told of. f must
// not call the shard, nor keep its argument or the bytes in that.
func (s *Shard) OnEnd(f func(*Ending)) { s.onEnd = f }

// reportEnd calls onEnd for a grant that ends here and now.
func (s *Shard) reportEnd(g *grant, how EndKind, finished bool, by []byte) {
	s.reportAt(g, how, finished, by, s.now, false)
}

// reportApplied calls onEnd for a grant that ends by a change.
func (s *Shard) reportApplied(g *grant, how EndKind, finished bool, by []byte, c *Change) {
	if !c.Reported {
		s.reportAt(g, how, finished, by, s.now-Time(c.Ago), !s.merging && !c.Own)
	}
}

func (s *Shard) reportAt(g *grant, how EndKind, finished bool, by []byte, at Time, copied bool) {
	if s.onEnd == nil {
		return
	}
	if g.isRecord() && how != Broken {
		return // it was reported when it became a record
	}
	lock, extras := s.lockOf(g), s.extrasOf(g)
	e := &s.ending // on the stack, it would escape to onEnd
	e.Key, e.Hash = s.key(lock), lock.hash
	e.Token, e.Owner = g.token, s.ownerOfGrant(g)
	e.Value, e.Waited = extras.value, extras.waited
	e.Since, e.Until = g.since, max(g.since, at)
	e.How, e.By = how, by
	e.Finished, e.Copied = finished, copied
	e.Renewed = g.since
	if how == Expired && g.holder != 0 { // else another node has last set the lease
		e.Renewed = max(g.since, s.now-Time(second(s.now)-g.updatedAt+1)*Time(time.Second))
	}
	s.onEnd(e)
}

// reportLost calls onEnd for a grant of the other side that a merge does not take over.
func (s *Shard) reportLost(c *Change) {
	if s.onEnd != nil {
		s.onEnd(&Ending{
			Key: c.Key, Hash: s.hash(c.Key), Token: c.Token, Owner: s.ownerOf(c), Value: c.Value, Waited: c.Waited,
			Since: s.now - Time(c.Age), Until: s.now, How: EndedByMerge,
		})
	}
}

// endChange returns the change that ends a grant.
func (s *Shard) endChange(key []byte, token uint64, how EndKind, by []byte) Change {
	c := Change{Kind: GrantEnded, Key: key, Token: token, Expired: how == Expired || how == EndedByMerge}
	if how != Expired {
		c.How, c.Owner = how, by
	}
	return c
}
