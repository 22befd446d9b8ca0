package locktable

import (
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/protocol/invariants"
)

// Acquire is a request for a key.
type Acquire struct {
	Session Session
	Tag     uint64        // comes back in the effect
	Key     []byte        // may be reused after the call
	Wait    time.Duration // 0: no limit; negative: don't wait
	Lease   time.Duration // 0: Config.DefaultLease
	Nonce   Nonce
	Share   uint16 // how many may hold the key together; 0 for a lock

	Value string // of the grant; may be empty
	Owner *Owner // may be nil

	// Only Shard.Acquire reads these flags. Without MayQueue, a request that would have to wait is
	// refused with queue-full. With NoRoom, a new request that would be granted at once is refused
	// with no-room. The other two do the same for the owner's account, with over-quota.
	MayQueue, NoRoom             bool
	NoQuotaToHold, NoQuotaToWait bool

	held *request // set if Serve repeats a held request

	mayDefer, deferred bool // see AcquireOrDefer
}

// Refusals are the codes that refuse a new request, by what the request would do; 0 allows that. They
// don't apply to a request that repeats an earlier one, as it adds nothing to the table.
type Refusals struct {
	Grant protocol.Code // it would be granted at once; a waiter still gets its turn
	Wait  protocol.Code // it would have to wait
}

// AcquireUnless grants, queues or refuses a request. It causes exactly one effect, now or later,
// unless its session is dropped first.
func (s *Shard) AcquireUnless(now Time, a *Acquire, unless Refusals) {
	s.begin(now)
	if invariants.Enabled {
		defer s.check()
	}
	name := s.nameOf(a) // before the key, so that the cache misses of both lookups overlap
	lock := s.findOrCreate(a.Key)
	p := Place{until: Never, lease: a.Lease, since: s.now}
	if a.Wait > 0 {
		p.until = s.now + Time(a.Wait)
	} else if a.Wait < 0 {
		p.until = s.now
	}
	s.acquire(lock, a, name, a.terms(), p, unless)
	s.freeIfUnused(lock)
}

// requestName is the fingerprint of an acquire. The zero value is that of an acquire without a nonce.
type requestName struct {
	fp    fingerprint
	known bool // it was live or finished, so the request may be a repeated one
}

func (s *Shard) nameOf(a *Acquire) requestName {
	if a.Nonce.none() {
		return requestName{}
	}
	fp := fingerprintOf(a.Key, &a.Nonce)
	return requestName{fp, s.findRequestID(fp) != nil || s.isFinished(fp)}
}

func (s *Shard) acquire(lock *lockState, a *Acquire, name requestName, t terms, p Place, unless Refusals) {
	s.mustServe()
	fp := name.fp
	var id *requestID
	if name.known {
		var done bool
		if id, done = s.repeat(lock, a, &p, fp); done {
			return
		}
	}
	repeated := id != nil // and had a place in the queue
	if repeated {
		unless = Refusals{}
	} else {
		s.lastArrival++
		p.arrival = s.lastArrival
	}
	switch free := s.fits(lock, t.share) && !s.waitsBefore(lock, p.arrival); {
	case free && unless.Grant != 0:
		s.refuseAtLimit(lock, a, unless.Grant, p)
	case free:
		if !repeated {
			id = s.newRequestIDFor(a, fp)
		}
		if token := s.grant(lock, a.Session, &p, t, id); token != 0 {
			s.stats.grant(Immediate, time.Duration(s.now-p.since))
			s.reply(lock, a, Granted, 0, token, false, p)
			break
		}
		s.removeRequestID(id)
		if repeated {
			s.recordNonce(WaiterLeft, lock, a.Nonce)
		}
		s.reply(lock, a, Refused, protocol.CodeNoActive, 0, false, p)
	case a.Wait < 0:
		s.removeRequestID(id)
		if !a.Nonce.none() {
			s.finishAndRecord(fp, lock, &a.Nonce, true)
		}
		s.stats.TimedOut[AtOnce]++
		s.reply(lock, a, TimedOut, 0, 0, false, p)
	case unless.Wait != 0:
		s.refuseAtLimit(lock, a, unless.Wait, p)
	case !repeated && lock.queue != 0 && s.queue(lock).len() >= s.cfg.MaxWaitersPerKey:
		s.refuseAtLimit(lock, a, protocol.CodeQueueFull, p)
	default:
		if !repeated {
			id = s.newRequestIDFor(a, fp)
		}
		s.enqueue(lock, a, t, p, id)
	}
	if repeated {
		s.grantNext(lock) // removing the first waiter may unblock the next
	}
}

// newRequestIDFor returns a new request id, or nil for an acquire without a nonce.
func (s *Shard) newRequestIDFor(a *Acquire, fp fingerprint) *requestID {
	if a.Nonce.none() {
		return nil
	}
	return s.newRequestID(fp, &a.Nonce)
}

// repeat checks whether the client repeats a request. If that holds the key or is finished,
// repeat replies and returns true. If it still waits, the new request takes over its place
// and its id.
func (s *Shard) repeat(lock *lockState, a *Acquire, p *Place, fp fingerprint) (id *requestID, done bool) {
	id = s.findRequestID(fp)
	if r := s.requestOf(id); r != nil && s.overdue(r) {
		at := r.lock
		s.timeOut(r)
		s.grantNext(at)
		if at != lock {
			s.freeIfUnused(at)
		}
		id = s.findRequestID(fp)
	}
	switch {
	case id == nil && !s.isFinished(fp):
		return nil, false
	case s.isGrantOf(id, lock) && s.matches(id, &a.Nonce):
		// The client asks again, as after a lost reply: it gets the same grant.
		g := s.grantOf(id)
		g.notify(a.Session)
		if s.inherited(g) {
			// The promotion extended the lease on this node only. The standbys must
			// learn the end that the client gets.
			s.extend(g, s.ends(g))
		}
		s.stats.Granted[Repeated]++
		s.reply(lock, a, Granted, 0, g.token, true, *p)
		return nil, true
	case !s.isWaiterFor(id, lock) || !s.matches(id, &a.Nonce):
		// The request is finished, or another one has the same fingerprint.
		s.reply(lock, a, Refused, protocol.CodeSpent, 0, false, *p)
		return nil, true
	}
	old := s.requestOf(id)
	old.id = nil
	p.arrival, p.since = old.place.arrival, min(p.since, old.place.since)
	s.endWaiter(old, Refused, protocol.CodeSuperseded)
	return id, false
}

// grant grants the key under a new token. It returns 0 if there is no token left.
func (s *Shard) grant(lock *lockState, session Session, p *Place, t terms, id *requestID) (token uint64) {
	token, ok := s.cfg.NextToken()
	if !ok {
		return 0
	}
	waited := time.Duration(s.now - p.since)
	s.setGrant(lock, token, session, s.leaseFor(p.lease), 0, waited, t, id)
	if u := s.usage.add(t.owner, 0, 0); u != nil {
		u.Grants, u.Waited = u.Grants+1, u.Waited+waited
	}
	return token
}

// Refuse replies to a malformed acquire, in the order of the requests. It does nothing
// else: not even a lease ends that ran out.
func (s *Shard) Refuse(now Time, session Session, tag uint64, key []byte, code protocol.Code) {
	s.Answer(now, &Acquire{Session: session, Tag: tag, Key: key}, Refused, code)
}

// TimeOut replies to an acquire whose wait ended before the node could process it. Like
// Refuse, it does nothing else.
func (s *Shard) TimeOut(now Time, session Session, tag uint64, key []byte) {
	s.Answer(now, &Acquire{Session: session, Tag: tag, Key: key}, TimedOut, 0)
}

// Cancel ends the acquire with this nonce, whether it waits or holds the key, and makes the
// nonce unusable.
func (s *Shard) Cancel(now Time, key []byte, nonce Nonce) {
	s.begin(now)
	s.mustServe()
	if invariants.Enabled {
		defer s.check()
	}
	lock := s.findOrCreate(key)
	defer s.freeIfUnused(lock)
	fp := fingerprintOf(key, &nonce)
	id := s.findRequestID(fp)
	switch {
	case id == nil:
		switch v := s.finished.find(fp); {
		case v == nil:
			s.finishAndRecord(fp, lock, &nonce, false) // the acquire may still arrive
		case v.expired:
			v.expired = false
			if s.cfg.Record {
				s.changes = append(s.changes, Change{Kind: FinishedEarlier, Pair: encodeFingerprint(fp), Age: time.Duration(s.now - v.at)})
			}
		}
	case s.isGrantOf(id, lock) && s.matches(id, &nonce):
		if g := s.grantOf(id); !g.record {
			s.endGrant(g, Cancelled, nil)
		}
	case s.isWaiterFor(id, lock) && s.matches(id, &nonce):
		s.cancelWaiter(s.requestOf(id))
		s.grantNext(lock) // removing the first waiter may unblock the next
	}
}

// cancelWaiter ends a waiter that has a nonce. The caller calls grantNext.
func (s *Shard) cancelWaiter(r *request) {
	id := r.id
	r.id = nil
	s.finishRequestID(id, r.lock, false)
	if r.state == queued {
		s.stats.TimedOut[ByCancel]++
	}
	s.endWaiter(r, TimedOut, 0)
}
