package locktable

import "time"

// finishedRequests remembers the requests that have ended. Their nonces are spent (SPEC.md 9.7): a late copy of
// such an acquire is refused, because it would take a lock that no client waits for.
type finishedRequests struct {
	finishedIDs

	remember    Time // see Config.RememberFinished
	most        int  // see Config.MaxFinished
	syncedUntil Time // all nodes have every change before it; Never: this is the only node
}

func newFinishedRequests(cfg *Config) finishedRequests {
	return finishedRequests{
		finishedIDs: finishedIDs{hash: newPairHash(cfg.Seed)},
		remember:    Time(cfg.RememberFinished),
		most:        cfg.MaxFinished,
		syncedUntil: Never,
	}
}

func (f *finishedRequests) has(fp fingerprint) bool { return f.find(fp) != nil }

// add adds a request that is not among them, and finished at the given time.
func (f *finishedRequests) add(now Time, fp fingerprint, at Time, expired bool) {
	f.forgetOld(now)
	if f.n > 0 && f.span() >= f.most {
		f.pop()
	}
	f.push(fp, at, expired)
}

// addEarlier adds a request that finished on another node. If a client has ended it on either node, it
// does not count as expired.
func (f *finishedRequests) addEarlier(now Time, fp fingerprint, at Time, expired bool) {
	if f.canForget(now, at) {
		return
	}
	if v := f.find(fp); v != nil {
		v.expired = v.expired && expired
		return
	}
	f.add(now, fp, at, expired)
}

// remove forgets a request, as the active node did before.
func (f *finishedRequests) remove(fp fingerprint) {
	if v := f.find(fp); v != nil {
		f.drop(v)
	}
}

// replace takes over the requests of another table. What the other nodes have stays as it is.
func (f *finishedRequests) replace(other *finishedRequests) { f.finishedIDs = other.finishedIDs }

// hasPeers reports whether another node may have to learn of a finished request.
func (f *finishedRequests) hasPeers() bool { return f.syncedUntil != Never }

func (f *finishedRequests) setSynced(now, until Time) {
	f.syncedUntil = until
	f.forgetOld(now)
}

func (f *finishedRequests) forgetOld(now Time) {
	for f.n > 0 && f.canForget(now, f.at(f.first).at) {
		f.pop()
	}
	f.shrink()
}

// canForget reports whether a request that finished at this time can be forgotten: its
// client no longer repeats it, and every node knows that it is finished. A node that does
// not know may still have the grant.
func (f *finishedRequests) canForget(now, at Time) bool {
	return at+f.remember <= now && at < f.syncedUntil
}

// nextExpiry returns when forgetOld is due. It is later than necessary, so that one call forgets
// many and a busy shard is not woken for each.
func (f *finishedRequests) nextExpiry() Time {
	if f.n == 0 || f.at(f.first).at >= f.syncedUntil {
		return Never
	}
	return f.at(f.first).at + f.remember + f.remember/8
}

// Shared tells the shard that every node has the changes made before `until`, a time on the
// clock of this node. A shard that never gets this call has no standbys.
func (s *Shard) Shared(now, until Time) {
	s.begin(now)
	s.finished.setSynced(s.now, until)
}

// finishAndRecord adds a finished request. If it only expired, the client may still
// continue it at another active node.
func (s *Shard) finishAndRecord(fp fingerprint, lock *lockState, nonce *Nonce, expired bool) {
	s.finished.add(s.now, fp, s.now, expired)
	if s.cfg.Record && !s.standby {
		s.changes = append(s.changes, Change{Kind: RequestFinished, Key: s.key(lock), Nonce: *nonce, Expired: expired})
	}
}

// applyFinished adds a request that finished on another node.
func (s *Shard) applyFinished(pair [16]byte, age time.Duration, expired bool) {
	fp, at := decodeFingerprint(pair), s.now-Time(max(0, age))
	if s.findRequestID(fp) == nil {
		s.finished.addEarlier(s.now, fp, at, expired)
	}
}

// finishedIDs are the ids of finished requests, oldest first. Each has a number, counted
// since the start.
//
// They are in a ring buffer with a hash index: each bucket leads to its newest id, and that
// to the next older one. Only the oldest are forgotten, and a chain ends where it leaves
// the ring; so removing an id does not touch the index. Nothing in here is a pointer that
// the garbage collector would have to follow.
type finishedIDs struct {
	hash        pairHash
	ring        []finishedID     // a power of two long; number n is at n modulo that
	buckets     []finishedBucket // by hash, as many as the ring is long
	first, next uint64           // the numbers of the oldest and of the next one
	n           int              // without the forgotten ones in between

	// The newest ids enter their buckets together, so that the cache misses overlap.
	unindexed       int
	unindexedFilter uint64 // a Bloom filter of them
}

// indexAtOnce is how many ids enter their buckets together.
const indexAtOnce = 16

type finishedBucket struct {
	newest uint32 // the lower 32 bits of its number

	// filter is a Bloom filter of the ids that were added since the bucket was last empty.
	// Nearly every lookup is for a new id and ends here, without a cache miss in the ring.
	filter uint32
}

type finishedID struct {
	fp        fingerprint
	at        Time   // when it finished
	older     uint32 // the lower 32 bits of the next older number in the bucket
	forgotten bool   // removed out of order
	expired   bool   // its wait or lease ran out; no client ended it
}

// span returns how many ids are in the ring, forgotten ones included.
func (q *finishedIDs) span() int { return int(q.next - q.first) }

// at returns the id with a number between first and next.
func (q *finishedIDs) at(number uint64) *finishedID { return &q.ring[number&uint64(len(q.ring)-1)] }

// unindexedBits returns the bits that an id sets in unindexedFilter.
func unindexedBits(hash uint32) uint64 { return 1<<(hash&63) | 1<<(hash>>6&63) }

// firstUnindexed returns the number of the oldest id in the ring that is in no bucket, or else next.
func (q *finishedIDs) firstUnindexed() uint64 { return q.next - uint64(min(q.unindexed, q.span())) }

// bucket returns the bucket of an id, and the bits that the id sets in its filter.
func (q *finishedIDs) bucket(hash uint32) (b *finishedBucket, bits uint32) {
	return &q.buckets[hash&uint32(len(q.buckets)-1)], 1<<(hash>>27) | 1<<(hash>>22&31)
}

// find returns the id, or nil.
func (q *finishedIDs) find(fp fingerprint) *finishedID {
	if q.n == 0 {
		return nil
	}
	hash := q.hash.of(fp)
	if unindexedBits(hash)&^q.unindexedFilter == 0 {
		for number := q.firstUnindexed(); number < q.next; number++ {
			if v := q.at(number); v.fp == fp && !v.forgotten {
				return v
			}
		}
	}
	b, bits := q.bucket(hash)
	if b.filter&bits != bits {
		return nil
	}
	number, span := b.newest, uint32(q.span())
	// 32 bits wrap around: an old head or link may lead into another chain. The id
	// is not there, and that chain ends as well.
	for age := uint32(q.next) - number; age-1 < span; age = uint32(q.next) - number {
		v := q.at(uint64(number))
		if v.fp == fp && !v.forgotten {
			return v
		}
		number = v.older
		if uint32(q.next)-number <= age {
			break
		}
	}
	return nil
}

// push adds an id that is not in the ring.
func (q *finishedIDs) push(fp fingerprint, at Time, expired bool) {
	if q.span() == len(q.ring) {
		q.resize(max(64, 2*len(q.ring)))
	}
	*q.at(q.next) = finishedID{fp: fp, at: at, expired: expired}
	q.next++
	q.n++
	q.unindexed++
	q.unindexedFilter |= unindexedBits(q.hash.of(fp))
	if q.unindexed == indexAtOnce {
		q.indexFrom(q.firstUnindexed())
	}
}

// indexFrom puts the ids from this number on into their buckets.
func (q *finishedIDs) indexFrom(number uint64) {
	for ; number < q.next; number++ {
		v := q.at(number)
		b, bits := q.bucket(q.hash.of(v.fp))
		filter := b.filter
		if b.newest-uint32(q.first) >= uint32(number-q.first) { // all its ids have left the ring
			filter = 0
		}
		v.older = b.newest
		*b = finishedBucket{newest: uint32(number), filter: filter | bits}
	}
	q.unindexed, q.unindexedFilter = 0, 0
}

// pop removes the oldest id.
func (q *finishedIDs) pop() {
	q.first++
	q.n--
	q.skip()
}

// drop removes an id that find returned.
func (q *finishedIDs) drop(v *finishedID) {
	v.forgotten = true
	q.n--
	q.skip()
}

// skip removes forgotten ids from the old end of the ring.
func (q *finishedIDs) skip() {
	for q.first < q.next && q.at(q.first).forgotten {
		q.first++
	}
}

// shrink frees memory after a burst.
func (q *finishedIDs) shrink() {
	n := len(q.ring)
	for n > maxPooled && 8*q.span() < n {
		n /= 4
	}
	if n < len(q.ring) {
		q.resize(n)
	}
}

func (q *finishedIDs) resize(n int) {
	old := *q
	q.ring, q.buckets = make([]finishedID, n), make([]finishedBucket, n)
	for i := range q.buckets {
		q.buckets[i].newest = uint32(q.first) - 1 // not in the ring
	}
	for number := q.first; number < q.next; number++ {
		*q.at(number) = *old.at(number)
	}
	q.indexFrom(q.first)
}
