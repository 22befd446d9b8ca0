package locktable

import (
	"encoding/binary"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/protocol/invariants"
	"github.com/stile-lock/stile/server/internal/core/slab"
)

// Nonce is the client's name for an acquire, the same when it repeats the request. The zero
// value is no nonce. It is an array so that storing one never allocates.
type Nonce struct {
	n uint8
	b [protocol.MaxNonce]byte
}

// MakeNonce returns the nonce that consists of b, at most 32 bytes.
func MakeNonce(b []byte) (n Nonce) {
	n.n = uint8(copy(n.b[:], b))
	return n
}

// Bytes returns the nonce as in the protocol, empty if there is none.
func (n *Nonce) Bytes() []byte { return n.b[:n.n] }

func (n *Nonce) none() bool { return n.n == 0 }

// requestID maps a live request id, a key and a nonce, to its waiter or holder. All are in
// store.requestIDs, except those of held requests, which belong to nobody.
//
// The ids of finished requests are in Shard.finished.
type requestID struct {
	hash      uint32   // of its fingerprint, which fingerprintOfID computes again
	next      slab.Ref // in the bucket
	to        slab.Ref // see grantOf and requestOf; an id that belongs to nobody names itself
	belongsTo idHolder

	// The nonce; see nonceOf. A requestID takes 36 bytes.
	nonceLen  uint8
	nonceHead [nonceHeadLen]byte // ends with the Ref of a nonceTail if hasTail
}

const (
	// nonceHeadLen is enough for the nonces of the official clients.
	nonceHeadLen = 22
	// tailAt is where the Ref of a tail is in the head. The nonce goes on in the tail from there.
	tailAt = nonceHeadLen - 4
)

// nonceTail has the parts of a requestID that most don't need.
type nonceTail struct {
	rest [protocol.MaxNonce - tailAt]byte

	tied         bool     // see lifeline.go
	older, newer slab.Ref // ids of the same tie
}

// ref returns the name of an id that belongs to nobody; see unlink.
func (id *requestID) ref() slab.Ref {
	if invariants.Enabled && id.belongsTo != nobody {
		panic("locktable: a request id is used as if it belonged to nobody")
	}
	return id.to
}

func (id *requestID) hasTail() bool { return id.nonceLen > nonceHeadLen || id.hasTie() }

func (id *requestID) tailRef() slab.Ref {
	return slab.Ref(binary.LittleEndian.Uint32(id.nonceHead[tailAt:]))
}

// tailOf is for an id that has a tail.
func (s *store) tailOf(id *requestID) *nonceTail { return s.nonceTails.At(id.tailRef()) }

type idHolder uint8

const (
	nobody idHolder = iota
	aRequest
	aGrant
)

// isGrantOf reports whether the id, which may be nil, is that of a holder of the key.
func (s *store) isGrantOf(id *requestID, lock *lockState) bool {
	g := s.grantOf(id)
	return g != nil && g.lock == lock.ref()
}

// isWaiterFor reports whether the id, which may be nil, is that of a waiter for the key.
func (s *store) isWaiterFor(id *requestID, lock *lockState) bool {
	r := s.requestOf(id)
	return r != nil && r.lock == lock
}

// matches reports whether the id, which may be nil, has this nonce.
func (s *store) matches(id *requestID, nonce *Nonce) bool {
	return id != nil && s.nonceOf(id) == *nonce
}

// nonceOf returns the nonce of the id, or none for nil.
func (s *store) nonceOf(id *requestID) (nonce Nonce) {
	if id == nil {
		return nonce
	}
	nonce.n = id.nonceLen
	copy(nonce.b[:], id.nonceHead[:])
	if id.hasTail() {
		copy(nonce.b[tailAt:], s.tailOf(id).rest[:])
	}
	return nonce
}

func (s *store) nonceBytes(id *requestID) []byte { return new(s.nonceOf(id)).Bytes() }

// fingerprintOfID returns the fingerprint of an id of this key.
func (s *store) fingerprintOfID(id *requestID, lock *lockState) fingerprint {
	nonce := s.nonceOf(id)
	return s.fingerprint(s.key(lock), &nonce)
}

// lockOfID returns the key of an id that has a waiter or a holder.
func (s *store) lockOfID(id *requestID) *lockState {
	if id.belongsTo == aGrant {
		return s.lockOf(s.grantOf(id))
	}
	return s.requestOf(id).lock
}

// findRequestID returns the live request id, or nil. It must not be called while an id is on its way to or from a waiter
// or a holder, because only these know the id's key.
func (s *store) findRequestID(fp fingerprint) *requestID {
	hash := s.idHash.of(fp)
	for ref := s.requestIDs.First(hash); ref != 0; {
		id := s.ids.At(ref)
		if id.hash == hash && s.fingerprintOfID(id, s.lockOfID(id)) == fp {
			return id
		}
		ref = id.next
	}
	return nil
}

// newRequestID adds a request id that is neither live nor finished. The caller links it to
// its waiter or holder.
func (s *store) newRequestID(fp fingerprint, nonce *Nonce) *requestID {
	id := s.newUnindexedID(nonce)
	id.hash = s.idHash.of(fp)
	s.requestIDs.Add(id.ref(), id.hash, &id.next)
	if id.hasTie() {
		s.tie(id)
	}
	return id
}

// newUnindexedID returns the id of a held request, which findRequestID must not find.
func (s *store) newUnindexedID(nonce *Nonce) *requestID {
	ref, id := s.ids.New()
	id.to = ref
	id.nonceLen, id.nonceHead = nonce.n, [nonceHeadLen]byte(nonce.b[:])
	if id.hasTail() {
		tailRef, tail := s.nonceTails.New()
		copy(tail.rest[:], nonce.b[tailAt:])
		binary.LittleEndian.PutUint32(id.nonceHead[tailAt:], uint32(tailRef))
	}
	return id
}

// removeRequestID removes a request id, or does nothing for nil. A later acquire with the
// nonce is a new request.
func (s *store) removeRequestID(id *requestID) {
	if id != nil {
		s.unlink(id)
		s.requestIDs.Remove(id.ref(), id.hash, &id.next)
		s.freeRequestID(id)
	}
}

// freeRequestID frees an id that is not indexed, and belongs to nobody.
func (s *store) freeRequestID(id *requestID) {
	if id.hasTail() {
		s.untie(id)
		s.nonceTails.Free(id.tailRef())
	}
	s.ids.Free(id.ref())
}

// finishRequestID moves a request id from the live to the finished ones.
func (s *Shard) finishRequestID(id *requestID, lock *lockState, expired bool) {
	nonce := s.nonceOf(id)
	fp := s.fingerprint(s.key(lock), &nonce)
	s.removeRequestID(id)
	s.finishAndRecord(fp, lock, &nonce, expired)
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
	fp := s.fingerprint(a.Key, &a.Nonce)
	return requestName{fp, s.findRequestID(fp) != nil || s.finished.has(fp)}
}

// newRequestIDFor returns a new request id, or nil for an acquire without a nonce.
func (s *store) newRequestIDFor(a *Acquire, fp fingerprint) *requestID {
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
	case id == nil && !s.finished.has(fp):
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
	fp := s.fingerprint(key, &nonce)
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
		if g := s.grantOf(id); !g.isRecord() {
			s.endGrant(g, Cancelled, nil)
		}
	case s.isWaiterFor(id, lock) && s.matches(id, &nonce):
		s.cancelWaiter(s.requestOf(id), true)
		s.grantNext(lock) // removing the first waiter may unblock the next
	}
}

// cancelWaiter ends a waiter that has a nonce. Unless its client has asked for that, a merge keeps a grant that another
// active node has made for the request. The caller calls grantNext.
func (s *Shard) cancelWaiter(r *request, byClient bool) {
	id := r.id
	r.id = nil
	s.finishRequestID(id, r.lock, !byClient)
	if r.state == queued {
		s.stats.TimedOut[ByCancel]++
	}
	s.endWaiter(r, TimedOut, 0)
}
