package locktable

import (
	"iter"

	"github.com/stile-lock/stile/server/internal/core/hashtable"
	"github.com/stile-lock/stile/server/internal/core/slab"
)

// store has the keys, grants and request ids of a shard.
//
// These records contain no pointers, so that the garbage collector does not read them: they name
// each other by a slab.Ref. The rules work with pointers, which they get from the methods here. A
// record never moves, and its pointer is valid until the record is freed.
type store struct {
	locks    slab.Slab[lockState]
	keys     hashtable.Table[slab.Ref] // of locks
	keyTexts slab.Texts

	furtherGrants  slab.Slab[grant] // those that are not in a lockState
	leases         leaseHeap
	leaseExtension Time // added to every deadline; promotions increase it

	ids        slab.Slab[requestID]
	requestIDs hashtable.Table[slab.Ref] // of ids
	nonceTails slab.Slab[nonceTail]
	idHash     pairHash
	allCollide bool             // tests give all requests one fingerprint
	ties       map[Tie]slab.Ref // the newest id of each

	// These lead from the records to the Go heap.
	queues        slab.Slab[*queue]
	waitersWithID slab.Slab[waiterWithID]
	extras        slab.Slab[sharedExtras]
	owners        slab.Shared[Owner]
	softBrokenBy  map[uint64][]byte // by token
	keepers       map[uint64]keeper // by token

	recentExtras [placeOfWaited + 1]slab.Ref // see grantExtras.place
}

type waiterWithID struct {
	request *request
	id      slab.Ref
}

func newStore(seed uint64) *store {
	s := &store{idHash: newPairHash(seed), ties: map[Tie]slab.Ref{}, softBrokenBy: map[uint64][]byte{}, keepers: map[uint64]keeper{}}
	s.keys = hashtable.New[slab.Ref](locksByKey{s})
	s.requestIDs = hashtable.New[slab.Ref](idsByFingerprint{s})
	s.leases.store = s
	return s
}

type locksByKey struct{ *store }

func (s locksByKey) Link(ref slab.Ref) *slab.Ref { return &s.locks.At(ref).next }
func (s locksByKey) Hash(ref slab.Ref) uint32    { return s.locks.At(ref).hash }

type idsByFingerprint struct{ *store }

func (s idsByFingerprint) Link(ref slab.Ref) *slab.Ref { return &s.ids.At(ref).next }
func (s idsByFingerprint) Hash(ref slab.Ref) uint32    { return s.ids.At(ref).hash }

// grantRef names a grant: by its lockState if it is the first there, else with the bit further.
type grantRef slab.Ref

const further grantRef = 1 << 31

func (s *store) grantAt(ref grantRef) *grant {
	if ref&further != 0 {
		return s.furtherGrants.At(slab.Ref(ref &^ further))
	}
	return &s.locks.At(slab.Ref(ref)).first
}

// allGrants iterates over the grants of all keys, which must not change meanwhile.
func (s *store) allGrants() iter.Seq[*grant] {
	return func(yield func(*grant) bool) {
		for slot := range s.leases.len() {
			if !yield(s.grantAt(s.leases.at(slot).grant)) {
				return
			}
		}
	}
}

// key returns the key. After the lock was freed, the bytes stay until another key is added.
func (s *store) key(lock *lockState) []byte { return s.keyTexts.At(lock.keyText()) }

// queue returns nil for a key without waiters, pending replies and further holders.
func (s *store) queue(lock *lockState) *queue {
	if lock.queue == 0 {
		return nil
	}
	return *s.queues.At(lock.queue)
}

func (s *store) lockOf(g *grant) *lockState { return s.locks.At(g.lock) }

func (s *store) keyOfGrant(g *grant) []byte { return s.key(s.lockOf(g)) }

// ownerOfGrant returns nil if the owner is unknown.
func (s *store) ownerOfGrant(g *grant) *Owner { return s.owners.At(s.ownerRef(g)) }

// idOf returns nil for a grant without a nonce.
func (s *store) idOf(g *grant) *requestID {
	if g.id == 0 {
		return nil
	}
	return s.ids.At(g.id)
}

// grantOf returns the holder that has the id, or nil. The id may be nil.
func (s *store) grantOf(id *requestID) *grant {
	if id == nil || id.belongsTo != aGrant {
		return nil
	}
	return s.grantAt(grantRef(id.to))
}

// requestOf returns the waiter that has the id, or nil. The id may be nil.
func (s *store) requestOf(id *requestID) *request {
	if id == nil || id.belongsTo != aRequest {
		return nil
	}
	return s.waitersWithID.At(id.to).request
}

// setID links the request and its id, which may be nil. A request that takes over the id of another
// one also takes its slot, so that a snapshot that is under way does not miss the waiter.
func (s *store) setID(r *request, id *requestID) {
	r.id = id
	if id == nil {
		return
	}
	if id.belongsTo != aRequest {
		ref, waiter := s.waitersWithID.New()
		waiter.id = id.ref()
		id.to, id.belongsTo = ref, aRequest
	}
	s.waitersWithID.At(id.to).request = r
}

// setIDOfGrant links a new grant and its id, which may be nil.
func (s *store) setIDOfGrant(g *grant, ref grantRef, id *requestID) {
	if id != nil {
		s.unlink(id)
		g.id = id.ref()
		id.to, id.belongsTo = slab.Ref(ref), aGrant
	}
}

// unlink makes the id forget its waiter or holder.
func (s *store) unlink(id *requestID) {
	if id.belongsTo != nobody {
		s.takeRefBack(id)
	}
}

// takeRefBack is unlink for an id that has a waiter or a holder. Only these know the id's Ref meanwhile.
func (s *store) takeRefBack(id *requestID) {
	to := id.to
	if id.belongsTo == aGrant {
		id.to = s.grantAt(grantRef(to)).id
	} else {
		id.to = s.waitersWithID.At(to).id
		s.waitersWithID.Free(to)
	}
	id.belongsTo = nobody
}

// reading returns a shard through which a listing or a snapshot reads the store with which it began.
// That is s itself, unless Install has replaced the store since.
func (s *Shard) reading(began *store) *Shard {
	if s.store == began {
		return s
	}
	old := *s
	old.store = began
	return &old
}
