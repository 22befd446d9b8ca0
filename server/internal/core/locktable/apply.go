package locktable

import (
	"time"

	"github.com/stile-lock/stile/protocol/invariants"
)

// Apply applies a change of the active node to a standby. It does no harm to apply a change
// twice, or one of something that the standby does not know. No client gets a reply by it.
func (s *Shard) Apply(now Time, c *Change) {
	s.begin(now)
	if !s.standby {
		if invariants.Enabled {
			panic("locktable: Apply was called on a shard that serves")
		}
		return
	}
	if invariants.Enabled {
		defer s.check()
	}
	s.apply(c)
}

func (s *Shard) apply(c *Change) {
	switch c.Kind {
	case TokenSeen:
		s.highestToken = max(s.highestToken, c.Token)
		return
	case LeasesExtended:
		s.leaseExtension += Time(c.Lease)
		return
	case FinishedEarlier:
		s.applyFinished(c.Pair, c.Age, c.Expired)
		return
	}
	lock := s.findOrCreate(c.Key)
	g := s.holderWith(lock, c.Token)
	var fp fingerprint
	if !c.Nonce.none() {
		fp = s.fingerprint(c.Key, &c.Nonce)
	}
	switch c.Kind {
	case GrantMade:
		switch {
		case g != nil:
			g.since = min(g.since, s.now-Time(c.Age))
			s.extend(g, s.now+withClockDrift(c.Lease))
		default:
			for !s.fits(lock, c.Share) {
				s.reportApplied(s.oldest(lock), EndedByMerge, false, nil, c)
				s.finishGrant(s.oldest(lock), true)
			}
			var id *requestID
			if !c.Nonce.none() {
				s.forgetNonce(fp)
				id = s.newRequestID(fp, &c.Nonce)
			}
			s.setGrant(lock, c.Token, 0, time.Duration(withClockDrift(c.Lease)), c.Age, c.Waited, s.termsOfChange(c), id)
		}
		if c.Record {
			finished := s.holderWith(lock, c.Token)
			if s.setValueOfGrant(finished, c.Value); g != nil {
				s.reportApplied(g, Released, true, nil, c)
			}
			finished.flags |= record
		}
	case GrantKept:
		if g != nil {
			s.extend(g, s.now+withClockDrift(c.Lease))
		}
	case GrantEnded:
		if g != nil {
			how := c.How
			if c.Expired && how == Released {
				how = Expired
			}
			s.reportApplied(g, how, false, c.Owner, c)
			s.finishGrant(g, c.Expired)
		}
	case GrantUntied:
		if g != nil {
			g.updatedAt = second(s.now)
			s.untie(s.idOf(g))
		}
	case GrantSoftBroken:
		if g != nil {
			g.updatedAt = second(s.now)
			s.breakSoftly(g, c.Owner)
		}
	case GrantUndone:
		if g != nil {
			s.removeRequestID(s.clearGrant(g))
		}
	case WaiterQueued:
		if c.Nonce.none() {
			break
		}
		p := Place{arrival: c.Arrival, until: s.waitUntil(c.Wait), lease: c.Asked, since: s.now - Time(c.Age)}
		s.lastArrival = max(s.lastArrival, p.arrival)
		if r := s.requestOf(s.findRequestID(fp)); r != nil {
			p.since = min(p.since, r.place.since)
			r.place = p
			s.setTermsOfRequest(r, s.termsOfChange(c))
			s.waiters.move(r.waitSlot, int64(p.until))
			s.queue(r.lock).replicas.move(r.queueSlot, int64(p.arrival))
			break
		}
		s.forgetNonce(fp)
		s.addReplica(lock, p, s.termsOfChange(c), s.newRequestID(fp, &c.Nonce))
	case WaiterLeft:
		if s.requestOf(s.findRequestID(fp)) != nil {
			s.forgetNonce(fp)
		}
	case RequestFinished:
		// If it is finished already, it moves to the new end of the ring: the active
		// node may have forgotten it in between.
		s.forgetNonce(fp)
		s.finished.add(s.now, fp, s.now, c.Expired)
	}
	s.freeIfUnused(lock)
}

// withClockDrift extends a replicated lease by 0.1 %, as the clock of this node may run
// faster than that of the active node. The extension has a limit because each failover adds
// it again: the key of a daily job must be free when the job is due.
func withClockDrift(lease time.Duration) Time {
	return Time(lease + min(lease/1000, 100*time.Millisecond))
}

// waitUntil returns when a wait of this length ends.
func (s *Shard) waitUntil(wait time.Duration) Time {
	if wait == Forever || Time(wait) > Never-max(s.now, 0) {
		return Never
	}
	return s.now + Time(wait)
}

// addReplica adds a waiter that waits on another node, or did before this node became a
// standby.
func (s *Shard) addReplica(lock *lockState, p Place, t terms, id *requestID) {
	r := s.requestPool.get()
	r.lock, r.place = lock, p
	s.setID(r, id)
	s.setTermsOfRequest(r, t)
	r.state, r.replica = detached, true
	q := s.queueOf(lock)
	q.detached++
	q.replicas.push(int64(p.arrival), 0, inQueue{r})
	s.waiters.push(int64(p.until), p.arrival, r)
}

// forgetNonce removes everything that a standby knows of the request: its grant, its place
// in the queue, or that it is finished.
func (s *Shard) forgetNonce(fp fingerprint) {
	id := s.findRequestID(fp)
	switch {
	case id == nil:
		s.finished.remove(fp)
	case s.requestOf(id) != nil:
		r := s.requestOf(id)
		s.removeDetached(r)
		r.id = nil
		s.freeRequest(r)
	default:
		s.clearGrant(s.grantOf(id))
	}
	s.removeRequestID(id)
}
