package locktable

import "slices"

// In a large table, a standby spends most of its time waiting for cache misses in the hash tables. The
// processor waits for several misses together only if the reads follow each other closely.

// readAheadFor is the number of changes whose buckets are read together.
const readAheadFor = 16

// ApplyAll applies the changes in their order, and is faster than calling Apply for each change.
func (s *Shard) ApplyAll(now Time, changes []*Change) {
	for group := range slices.Chunk(changes, readAheadFor) {
		s.readAhead(group)
		for _, c := range group {
			s.Apply(now, c)
		}
	}
}

// readAhead brings the buckets of the changes into the processor's cache. It needs no result of the lookups.
func (s *Shard) readAhead(changes []*Change) {
	var keys, ids [readAheadFor]uint32
	for i, c := range changes {
		keys[i] = s.hash(c.Key)
		if !c.Nonce.none() {
			ids[i] = s.idHash.of(fingerprintOf(c.Key, &c.Nonce))
		}
	}
	for i := range changes {
		s.keys.First(keys[i])
		s.requestIDs.First(ids[i])
	}
}
