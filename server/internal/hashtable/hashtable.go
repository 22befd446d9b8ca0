// Package hashtable has a hash table of records that are linked through a field of
// their own.
//
// The lock table uses it because it is faster than Go's maps, and never pauses to grow.
package hashtable

import "fmt"

// Table is a hash table. The zero value is empty. A record costs it a pointer or two, and
// adding one never allocates memory for that record.
//
// It grows and shrinks one bucket at a time (linear hashing), so that no call takes long,
// however many records there are. Bucket low+i was split off from bucket i.
type Table[T any, R Record[T]] struct {
	segments []*segment[T]
	buckets  uint32 // in use
	low      uint32 // a power of two; low <= buckets < 2*low
	n        int
}

// perSegment is how many buckets are allocated at a time, and the minimum.
const perSegment = 256

// A segment counts the records of each bucket by the upper three bits of their hash. A
// lookup of a missing record mostly ends at these counts, which are far more likely to be
// in the processor's cache than the records.
type segment[T any] struct {
	heads  [perSegment]*T
	counts [perSegment]counts
}

// counts are eight counts of two bits. A count that has reached three stays there until the
// bucket is empty.
type counts uint16

func (c counts) of(hash uint32) counts { return c >> (hash >> 29 * 2) & 3 }

func (c *counts) add(hash uint32) {
	if c.of(hash) < 3 {
		*c += 1 << (hash >> 29 * 2)
	}
}

func (c *counts) remove(hash uint32) {
	if c.of(hash) < 3 {
		*c -= 1 << (hash >> 29 * 2)
	}
}

// Record is a record that a Table can store.
type Record[T any] interface {
	*T
	Link() **T    // the next record of its bucket
	Hash() uint32 // its hash, which clients must not be able to predict
}

// Len returns the number of records.
func (t *Table[T, R]) Len() int { return t.n }

func (t *Table[T, R]) bucket(hash uint32) uint32 {
	i := hash & (2*t.low - 1)
	if i >= t.buckets {
		i -= t.low
	}
	return i
}

func (t *Table[T, R]) at(i uint32) (head **T, counted *counts) {
	s := t.segments[i/perSegment]
	return &s.heads[i%perSegment], &s.counts[i%perSegment]
}

// First returns the head of the hash's bucket, or nil if no record has this hash.
func (t *Table[T, R]) First(hash uint32) *T {
	if t.n == 0 {
		return nil
	}
	head, counted := t.at(t.bucket(hash))
	if counted.of(hash) == 0 {
		return nil
	}
	return *head
}

// Add adds a record that is not in the table.
func (t *Table[T, R]) Add(r R) {
	if t.n >= int(t.buckets) {
		t.split()
	}
	t.n++
	t.put(r)
}

func (t *Table[T, R]) put(r R) {
	hash := r.Hash()
	head, counted := t.at(t.bucket(hash))
	*r.Link() = *head
	*head = (*T)(r)
	counted.add(hash)
}

// Remove removes a record that is in the table.
func (t *Table[T, R]) Remove(r R) {
	hash := r.Hash()
	head, counted := t.at(t.bucket(hash))
	at := head
	for *at != (*T)(r) {
		at = R(*at).Link()
	}
	*at = *r.Link()
	*r.Link() = nil
	if counted.remove(hash); *head == nil {
		*counted = 0
	}
	t.n--
	// It shrinks at an eighth of the size at which it grows, so that a varying
	// number of records costs nothing, and by many buckets at a time to keep up.
	for range 16 {
		if t.buckets <= perSegment || 8*t.n >= int(t.buckets) {
			break
		}
		t.merge()
	}
}

// split adds a bucket.
func (t *Table[T, R]) split() {
	if t.buckets%perSegment == 0 {
		t.segments = append(t.segments, new(segment[T]))
	}
	if t.buckets == 0 {
		t.buckets, t.low = perSegment, perSegment
		return
	}
	records := t.take(t.buckets - t.low)
	if t.buckets++; t.buckets == 2*t.low {
		t.low *= 2
	}
	t.putAll(records)
}

// merge removes the last bucket.
func (t *Table[T, R]) merge() {
	if t.buckets--; t.buckets < t.low {
		t.low /= 2
	}
	t.putAll(t.take(t.buckets))
	if t.buckets%perSegment == 0 {
		last := len(t.segments) - 1
		t.segments[last] = nil
		t.segments = t.segments[:last]
	}
}

func (t *Table[T, R]) take(i uint32) (records *T) {
	head, counted := t.at(i)
	records = *head
	*head, *counted = nil, 0
	return records
}

// putAll puts the records of a former bucket where they belong.
func (t *Table[T, R]) putAll(v *T) {
	for v != nil {
		next := *R(v).Link()
		t.put(v)
		v = next
	}
}

// All calls f for every record. f may remove that record, but must not change the table
// otherwise.
func (t *Table[T, R]) All(f func(R)) {
	for i := range t.buckets {
		head, _ := t.at(i)
		for v := *head; v != nil; {
			next := *R(v).Link()
			f(R(v))
			v = next
		}
	}
}

// Check returns an error if the table is inconsistent, for tests.
func (t *Table[T, R]) Check() error {
	n, seen := 0, make(map[*T]bool, t.n)
	if t.buckets > 0 && (t.low&(t.low-1) != 0 || t.buckets < t.low || t.buckets >= 2*t.low) ||
		len(t.segments) != int(t.buckets+perSegment-1)/perSegment {
		return fmt.Errorf("a table has %d buckets in %d segments, split from %d on", t.buckets, len(t.segments), t.low)
	}
	for i := range t.buckets {
		head, counted := t.at(i)
		if *head == nil { // most are
			if *counted != 0 {
				return fmt.Errorf("bucket %d is empty and counts %x", i, *counted)
			}
			continue
		}
		for v := *head; v != nil; v = *R(v).Link() {
			if t.bucket(R(v).Hash()) != i || seen[v] {
				return fmt.Errorf("bucket %d has a record of another bucket, or one twice", i)
			}
			seen[v] = true
			n++
		}
		for class := range uint32(8) {
			want := counts(0)
			for v := *head; v != nil; v = *R(v).Link() {
				if R(v).Hash()>>29 == class {
					want++
				}
			}
			if got := counted.of(class << 29); got != min(want, 3) && got < 3 {
				return fmt.Errorf("bucket %d counts %d records of class %d, want %d", i, got, class, want)
			}
		}
	}
	if n != t.n || n > int(t.buckets) {
		return fmt.Errorf("a table of %d buckets has %d records, want %d", t.buckets, n, t.n)
	}
	return nil
}
