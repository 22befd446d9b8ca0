package locktable

import (
	"cmp"
	"time"

	"github.com/stile-lock/stile/protocol/invariants"
)

// Keeper is who renews a lease.
type Keeper struct {
	Session  Session
	MaxLease time.Duration // the account's, if it has one
	MaxHold  time.Duration // how long after the grant its leases end at the latest (SPEC.md 10.5); 0: no limit

	// The grant is untied unless it is that of Owner, which may be nil (SPEC.md 4.11).
	Owner *Owner
}

// Keep renews the lease: it ends `lease` from now, which may be sooner than before. Keep
// returns the new lease, or false if the key isn't held with this token, or the grant is a record or
// has had a soft break.
//
// The session becomes the holder. It knows the token, so that a lost reply to another
// session must not undo the grant.
func (s *Shard) Keep(now Time, k Keeper, key []byte, token uint64, lease time.Duration) (time.Duration, bool) {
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
	if g == nil || g.isRecord() || g.isSoftBroken() {
		return 0, false
	}
	limit := s.now + Time(k.limited(s.cfg.MaxLease))
	if k.MaxHold > 0 {
		limit = min(limit, g.since+Time(k.MaxHold))
	}
	deadline := s.renewedDeadline(g, lease, limit)
	lease = time.Duration(deadline - s.now).Truncate(time.Millisecond)
	if lease <= 0 {
		return 0, false
	}
	if len(s.ties) > 0 && !k.Owner.same(s.ownerOfGrant(g)) {
		s.untieGrant(g)
	}
	s.noteKeeper(g, k.Owner)
	s.extend(g, deadline)
	g.notify(k.Session)
	return lease, true
}

// limited lowers a maximum of the node to the max-lease of the account.
func (k Keeper) limited(most time.Duration) time.Duration {
	if k.MaxLease == 0 {
		return most
	}
	return min(k.MaxLease, most)
}

// renewedDeadline returns the deadline that a keep or a finish gets. Only the length that it asks for
// shortens a lease, and no limit or setting does: if the answer is lost, the holder goes on counting on
// the present lease (SPEC.md 7.1).
func (s *Shard) renewedDeadline(g *grant, asked time.Duration, limit Time) Time {
	present := s.ends(g)
	wanted := s.now + Time(cmp.Or(asked, s.cfg.DefaultLease))
	if asked == 0 && s.inherited(g) { // the node that made the grant may have had a longer default
		wanted = max(wanted, present)
	}
	return min(wanted, max(limit, present))
}

// leaseFor returns the lease that an acquire gets.
func (s *Shard) leaseFor(lock *lockState, share uint16, asked time.Duration) time.Duration {
	if asked == 0 {
		asked = s.cfg.DefaultLease
	}
	if asked <= s.cfg.MaxLease {
		return asked
	}
	if ChecksMaximum(s.key(lock), share) {
		return min(asked, s.maxRecord())
	}
	return s.cfg.MaxLease
}

// Advance ends waits and leases whose deadline has passed, at most `most` of them, replies to as
// many watchers, and reports whether more are due. On a standby it only times out held requests
// and watchers.
//
// Waits end before leases: a request is never granted after its deadline, however late
// Advance is called.
func (s *Shard) Advance(now Time, most int) (more bool) {
	s.begin(now)
	if invariants.Enabled {
		defer s.check()
	}
	more = s.advanceLocks(most)
	return s.advanceWatchers(most) || more
}

func (s *Shard) advanceLocks(most int) (more bool) {
	s.finished.forgetOld(s.now)
	for ; s.heldRequests.len() > 0 && Time(s.heldRequests.items[0].at) <= s.now; most-- {
		if most <= 0 {
			return true
		}
		s.timeOutHeld(s.heldRequests.items[0].v)
	}
	if s.standby {
		return false
	}
	for ; s.waiters.len() > 0 && Time(s.waiters.items[0].at) <= s.now; most-- {
		if most <= 0 {
			return true
		}
		r := s.waiters.items[0].v
		lock := r.lock
		s.timeOut(r)
		s.grantNext(lock)
		s.freeIfUnused(lock)
	}
	if s.reservation.lasts(s.now) {
		return false
	}
	for ; s.reservation.hasKeys(); most-- {
		if most <= 0 {
			return true
		}
		if lock := s.reservation.takeKey(); s.unreserve(lock) {
			s.grantNext(lock)
			s.freeIfUnused(lock)
		}
	}
	for ; s.leases.len() > 0 && s.ends(s.leases.first()) <= s.now; most-- {
		if most <= 0 {
			return true
		}
		g := s.leases.first()
		lock := s.lockOf(g)
		s.endGrant(g, Expired, nil)
		s.freeIfUnused(lock)
	}
	return false
}

// Next returns when Advance is due, [Never] if nothing has a deadline.
func (s *Shard) Next() Time {
	next := min(s.finished.nextExpiry(), s.watchers.next(s.now, s.standby))
	if s.heldRequests.len() > 0 {
		next = min(next, Time(s.heldRequests.items[0].at))
	}
	if s.standby {
		return next
	}
	if s.reservation.hasKeys() {
		next = min(next, max(s.now, s.reservation.until))
	}
	if s.waiters.len() > 0 {
		next = min(next, Time(s.waiters.items[0].at))
	}
	if s.leases.len() > 0 {
		next = min(next, max(s.leases.at(0).deadline()+s.leaseExtension, s.reservation.until))
	}
	return next
}

// expireOverdue does what Advance should have done already to the key, so that its delay
// never shows: it ends leases that ran out, and grants a key whose reservation is over, or
// whose first waiter no longer waits.
func (s *Shard) expireOverdue(lock *lockState) {
	if s.frozen || s.standby {
		return
	}
	if lock.first.token != 0 && s.isOver(&lock.first) {
		s.endGrant(&lock.first, Expired, nil)
	}
	q := s.queue(lock)
	if q == nil {
		return
	}
	if len(q.others) > 0 && s.isOver(s.leases.first()) {
		for i := 0; i < len(q.others); {
			if g := q.others[i]; s.isOver(g) {
				s.endGrant(g, Expired, nil)
			} else {
				i++
			}
		}
	}
	if q.isReserved || s.limit(lock) > 0 {
		s.grantNext(lock)
	}
}

// isOver reports whether the lease has run out.
func (s *Shard) isOver(g *grant) bool { return s.ends(g) <= s.now && !s.reservation.lasts(s.now) }

// endGrant ends the grant, as when its lease ran out, and grants the key to the next
// waiters. by is who has broken it.
func (s *Shard) endGrant(g *grant, how EndKind, by []byte) {
	freed, lock := s.now, s.lockOf(g)
	if how == Expired {
		freed = max(s.ends(g), s.reservation.until)
		s.reportStall(g)
	}
	if g.isSoftBroken() && !g.isRecord() && how != Broken {
		how, by = Broken, s.softBrokenBy[g.token]
	}
	counts := how
	if g.isRecord() && how == Expired {
		counts = Released // as its holder has planned
	}
	s.stats.end(counts, time.Duration(s.now-g.since), s.inherited(g) || g.isRecord())
	if s.cfg.Record {
		s.changes = append(s.changes, s.endChange(s.key(lock), g.token, how, by))
	}
	s.reportEnd(g, how, false, by)
	s.finishGrant(g, how == Expired)
	if lock.queue == 0 {
		return
	}
	s.freedAt = freed
	s.grantNext(lock)
	s.freedAt = Never
}

// finishGrant removes the grant and remembers that the request is finished. Other nodes
// may have to know that a client ended the grant: one without a nonce is remembered by its
// token.
func (s *Shard) finishGrant(g *grant, expired bool) {
	lock, token := s.lockOf(g), g.token
	if id := s.clearGrant(g); id != nil {
		fp := s.fingerprintOfID(id, lock)
		s.removeRequestID(id)
		s.finished.add(s.now, fp, s.now, expired)
	} else if !expired && s.cfg.Record && s.finished.hasPeers() {
		s.finished.add(s.now, tokenFingerprint(s.key(lock), token), s.now, false)
	}
}

// ends returns when the lease runs out. A promotion extends all leases at once by
// leaseExtension, so that its cost does not depend on their number.
func (s *Shard) ends(g *grant) Time {
	return s.leases.at(int(g.leaseSlot)).deadline() + s.leaseExtension
}

// inherited reports whether the grant was made before the last promotion.
func (s *Shard) inherited(g *grant) bool { return g.term != s.term }

func (s *Shard) setDeadline(g *grant, deadline Time) {
	g.updatedAt = second(s.now)
	s.leases.move(g.leaseSlot, deadline-s.leaseExtension)
}

// extend sets the deadline of the lease, and records that.
func (s *Shard) extend(g *grant, deadline Time) {
	s.setDeadline(g, deadline)
	if s.cfg.Record && !s.standby {
		s.changes = append(s.changes, Change{Kind: GrantKept, Key: s.keyOfGrant(g), Token: g.token, Lease: time.Duration(deadline - s.now)})
	}
}

// setGrant adds a holder that fits beside the others. age is how long it has held the key on
// other nodes, and waited how long it stood in the queue; id may be nil.
func (s *Shard) setGrant(lock *lockState, token uint64, session Session, lease, age, waited time.Duration, t terms, id *requestID) {
	g, ref := &lock.first, grantRef(lock.ref())
	if s.holderCount(lock) == 0 {
		if s.watchers.anyAsleep() {
			s.watchers.wake(s.key(lock))
		}
	} else {
		g, ref = s.addHolder(lock, token, t.share)
	}
	*g = grant{lock: lock.ref(), token: token, holder: session, since: s.now - Time(age), term: s.term, updatedAt: second(s.now), keyLen: g.keyLen}
	s.setIDOfGrant(g, ref, id)
	s.setTermsOfGrant(g, t, waited)
	s.additions++
	s.leases.push(g, ref, s.now+Time(lease)-s.leaseExtension)
	s.highestToken = max(s.highestToken, token)
	if s.cfg.Record && !s.standby {
		s.changes = append(s.changes, Change{Kind: GrantMade, Key: s.key(lock), Token: token, Lease: lease, Age: age, Nonce: s.nonceOf(id), Waited: waited})
		s.setTermsOfChange(&s.changes[len(s.changes)-1], t)
	}
}

// clearGrant removes a holder. The caller must finish or remove the request id that it
// returns, if any.
func (s *Shard) clearGrant(g *grant) *requestID {
	lock, id, ref := s.lockOf(g), s.idOf(g), s.leases.at(int(g.leaseSlot)).grant
	share := s.shareOf(g)
	if id != nil {
		s.unlink(id)
	}
	s.leases.remove(g.leaseSlot)
	s.clearTermsOfGrant(g)
	if g.isSoftBroken() {
		delete(s.softBrokenBy, g.token)
	}
	if len(s.keepers) > 0 {
		delete(s.keepers, g.token)
	}
	if s.watchers.anyAsleep() && s.oldest(lock) == g {
		s.watchers.wake(s.key(lock))
	}
	if share > 0 {
		s.removeHolder(g, ref, share)
	} else {
		g.token, g.id = 0, 0
	}
	return id
}

// second returns the second that t is in, modulo 2^32: only differences count.
func second(t Time) uint32 {
	n := t / Time(time.Second)
	if t < n*Time(time.Second) {
		n--
	}
	return uint32(n)
}
