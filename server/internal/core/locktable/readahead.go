package locktable

import (
	"slices"

	"github.com/stile-lock/stile/server/internal/core/slab"
)

// In a large table, a standby spends most of its time waiting for cache misses. The processor waits for several misses
// together only if the reads follow each other closely, with no branch between them that depends on what they read.

// readAheadFor is the number of changes whose records are read together.
const readAheadFor = 32

// ApplyAll applies the changes in their order, and is faster than calling Apply for each change.
func (s *Shard) ApplyAll(now Time, changes []*Change) {
	for group := range slices.Chunk(changes, readAheadFor) {
		if len(group) > 1 {
			s.readAhead(group)
		}
		for _, c := range group {
			s.Apply(now, c)
		}
	}
}

// readAhead brings what the changes need into the processor's cache.
func (s *Shard) readAhead(changes []*Change) {
	var keys, ids [readAheadFor]uint32
	named := 0
	for i, c := range changes {
		keys[i] = s.hash(c.Key)
		if !c.Nonce.none() {
			ids[named] = s.idHash.of(s.fingerprint(c.Key, &c.Nonce))
			named++
		}
	}
	var locks [readAheadFor]slab.Ref
	for i := range changes {
		locks[i] = s.keys.First(keys[i])
	}
	for _, hash := range ids[:named] {
		s.readSum += uint32(s.requestIDs.First(hash))
	}
	s.readLocksAhead(locks[:len(changes)], keys[:len(changes)])
}

// readLocksAhead follows each bucket from its first lock to the one with the hash, and reads the key and the lease of that lock.
// It takes one step in all buckets before it takes the next one in any.
func (s *Shard) readLocksAhead(refs []slab.Ref, hashes []uint32) {
	var locks, found [readAheadFor]*lockState
	sum, n := uint32(0), 0
	for len(refs) > 0 {
		open := 0
		for i, ref := range refs {
			if ref != 0 {
				locks[open], hashes[open] = s.locks.At(ref), hashes[i]
				sum += locks[open].hash
				open++
			}
		}
		refs = refs[:open]
		for i, lock := range locks[:open] {
			refs[i] = lock.next
			if lock.hash == hashes[i] {
				found[n], refs[i] = lock, 0
				n++
			}
		}
	}
	for _, lock := range found[:n] {
		if key := s.key(lock); len(key) > 0 {
			sum += uint32(key[0]) + uint32(key[len(key)-1])
		}
		if lock.first.token != 0 {
			sum += uint32(s.leases.at(int(lock.first.leaseSlot)).grant)
		}
	}
	s.readSum += sum
}
