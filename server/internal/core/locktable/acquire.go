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

	held *request // set if Serve repeats a held request

	deferred bool // the result of Shard.Acquire
}

// Refusals are the codes that refuse a new request, by what the request would do; 0 allows that. They
// don't apply to a request that repeats an earlier one, as it adds nothing to the table.
type Refusals struct {
	Grant protocol.Code // it would be granted at once; a waiter still gets its turn
	Wait  protocol.Code // it would have to wait
}

// Acquire grants, queues or refuses a request. It causes exactly one effect, now or later,
// unless its session is dropped first.
//
// It defers a request that a limit refuses while the reply would have to wait for an older one. Such a request
// has no effect, and the caller asks again later (SPEC.md 6.4).
func (s *Shard) Acquire(now Time, a *Acquire, unless Refusals) (deferred bool) {
	a.deferred = false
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
	return a.deferred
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

// grant grants the key under a new token. It returns 0 if there is no token left.
func (s *Shard) grant(lock *lockState, session Session, p *Place, t terms, id *requestID) (token uint64) {
	token, ok := s.cfg.NextToken()
	if !ok {
		return 0
	}
	waited := time.Duration(s.now - p.since)
	s.setGrant(lock, token, session, s.leaseFor(lock, t.share, p.lease), 0, waited, t, id)
	if u := s.usage.add(t.owner, 0, 0); u != nil {
		u.Grants, u.Waited = u.Grants+1, u.Waited+waited
	}
	return token
}
