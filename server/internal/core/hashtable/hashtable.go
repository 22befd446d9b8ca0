// Package hashtable has a hash table of records that are linked through a field of
// their own.
//
// The lock table uses it because it is faster than Go's maps, and never pauses to grow.
package hashtable

import (
	"fmt"
	"slices"
)

// Table is a hash table. R names a record: it is a pointer or a number, and its zero value is none.
// Adding a record never allocates memory for that record.
//
// It grows and shrinks by a few buckets at a time (linear hashing), so that no call takes long,
// however many records there are. Bucket low+i was split off from bucket i.
type Table[R comparable] struct {
	records  Records[R]
	segments []*segment[R]
	buckets  uint32 // in use
	low      uint32 // a power of two; low <= buckets < 2*low
	n        int
}

// perSegment is how many buckets are allocated at a time, and the minimum. It is small so that the tables of
// short locks stay in the processor's caches.
const perSegment = 64

type segment[R any] [perSegment]bucket[R]

// A bucket counts its records by the upper four bits of their hash. A lookup of a missing
// record mostly ends at these counts, without a cache miss in a record.
type bucket[R any] struct {
	head   R
	counts counts
}

// counts are sixteen counts of two bits. A count that has reached three stays there until the
// bucket is empty.
type counts uint32

const classShift = 28

func (c counts) of(hash uint32) counts { return c >> (hash >> classShift * 2) & 3 }

func (c *counts) add(hash uint32) {
	if c.of(hash) < 3 {
		*c += 1 << (hash >> classShift * 2)
	}
}

func (c *counts) remove(hash uint32) {
	if c.of(hash) < 3 {
		*c -= 1 << (hash >> classShift * 2)
	}
}

// Records gives a Table access to the records. The table uses it only for those that a call does not name.
type Records[R any] interface {
	Link(r R) *R     // the next record of its bucket
	Hash(r R) uint32 // its hash, which clients must not be able to predict
}

// New returns an empty table.
func New[R comparable](records Records[R]) Table[R] { return Table[R]{records: records} }

// Len returns the number of records.
func (t *Table[R]) Len() int { return t.n }

// capacity is the number of records beyond which the table grows.
func (t *Table[R]) capacity() int { return 2 * int(t.buckets) }

func (t *Table[R]) bucket(hash uint32) uint32 {
	i := hash & (2*t.low - 1)
	if i >= t.buckets {
		i -= t.low
	}
	return i
}

func (t *Table[R]) at(i uint32) (head *R, counted *counts) {
	b := &t.segments[i/perSegment][i%perSegment]
	return &b.head, &b.counts
}

// First returns the head of the hash's bucket, or none if no record has this hash.
func (t *Table[R]) First(hash uint32) (none R) {
	if t.n == 0 {
		return none
	}
	head, counted := t.at(t.bucket(hash))
	if counted.of(hash) == 0 {
		return none
	}
	return *head
}

// Add adds a record that is not in the table. hash and link are those of the record.
func (t *Table[R]) Add(r R, hash uint32, link *R) {
	if t.n >= t.capacity() {
		t.split()
	}
	t.n++
	t.put(r, hash, link)
}

func (t *Table[R]) put(r R, hash uint32, link *R) {
	head, counted := t.at(t.bucket(hash))
	*link = *head
	*head = r
	counted.add(hash)
}

// Remove removes a record that is in the table. hash and link are those of the record.
func (t *Table[R]) Remove(r R, hash uint32, link *R) {
	var none R
	head, counted := t.at(t.bucket(hash))
	at := head
	for *at != r {
		at = t.records.Link(*at)
	}
	*at = *link
	*link = none
	if counted.remove(hash); *head == none {
		*counted = 0
	}
	t.n--
	// It shrinks at a sixteenth of the size at which it grows, so that a varying
	// number of records costs nothing, and by many buckets at a time to keep up.
	for range 16 {
		if t.buckets <= perSegment || 8*t.n >= t.capacity() {
			break
		}
		t.merge()
	}
}

// split adds the buckets up to the end of a segment.
func (t *Table[R]) split() {
	if t.buckets%perSegment == 0 {
		t.segments = append(t.segments, new(segment[R]))
	}
	if t.buckets == 0 {
		t.buckets, t.low = perSegment, perSegment
		return
	}
	var lists [perSegment]R
	added := perSegment - t.buckets%perSegment
	for i := range added {
		lists[i] = t.take(t.buckets - t.low + i)
	}
	t.buckets += added
	if t.buckets == 2*t.low {
		t.low *= 2
	}
	t.putAll(lists[:added])
}

// merge removes the last bucket.
func (t *Table[R]) merge() {
	if t.buckets--; t.buckets < t.low {
		t.low /= 2
	}
	t.putAll([]R{t.take(t.buckets)})
	if t.buckets%perSegment == 0 {
		last := len(t.segments) - 1
		t.segments[last] = nil
		t.segments = t.segments[:last]
	}
}

func (t *Table[R]) take(i uint32) (records R) {
	var none R
	head, counted := t.at(i)
	records = *head
	*head, *counted = none, 0
	return records
}

// putAll puts the records of former buckets where they belong. In a large table, each record is a cache miss. So
// putAll reads one record of each list before it puts any, and the processor waits for these misses together.
func (t *Table[R]) putAll(lists []R) {
	var none R
	var hashes [perSegment]uint32
	for {
		lists = slices.DeleteFunc(lists, func(r R) bool { return r == none })
		if len(lists) == 0 {
			return
		}
		for i, r := range lists {
			hashes[i] = t.records.Hash(r)
		}
		for i, r := range lists {
			link := t.records.Link(r)
			lists[i] = *link
			t.put(r, hashes[i], link)
		}
	}
}

// All calls f for every record. f may remove that record, but must not change the table
// otherwise.
func (t *Table[R]) All(f func(R)) {
	var none R
	for i := range t.buckets {
		head, _ := t.at(i)
		for v := *head; v != none; {
			next := *t.records.Link(v)
			f(v)
			v = next
		}
	}
}

// Check returns an error if the table is inconsistent, for tests.
func (t *Table[R]) Check() error {
	var none R
	n, seen := 0, make(map[R]bool, t.n)
	if t.buckets > 0 && (t.low&(t.low-1) != 0 || t.buckets < t.low || t.buckets >= 2*t.low) ||
		len(t.segments) != int(t.buckets+perSegment-1)/perSegment {
		return fmt.Errorf("a table has %d buckets in %d segments, split from %d on", t.buckets, len(t.segments), t.low)
	}
	for i := range t.buckets {
		head, counted := t.at(i)
		if *head == none { // most are
			if *counted != 0 {
				return fmt.Errorf("bucket %d is empty and counts %x", i, *counted)
			}
			continue
		}
		for v := *head; v != none; v = *t.records.Link(v) {
			if t.bucket(t.records.Hash(v)) != i || seen[v] {
				return fmt.Errorf("bucket %d has a record of another bucket, or one twice", i)
			}
			seen[v] = true
			n++
		}
		for class := range uint32(16) {
			want := counts(0)
			for v := *head; v != none; v = *t.records.Link(v) {
				if t.records.Hash(v)>>classShift == class {
					want++
				}
			}
			if got := counted.of(class << classShift); got != min(want, 3) && got < 3 {
				return fmt.Errorf("bucket %d counts %d records of class %d, want %d", i, got, class, want)
			}
		}
	}
	if n != t.n || n > t.capacity() {
		return fmt.Errorf("a table of %d buckets has %d records, want %d", t.buckets, n, t.n)
	}
	return nil
}
