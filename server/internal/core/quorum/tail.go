package quorum

import (
	"cmp"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Only the tail of the log is in memory. The entries before it are committed, and readback.go fetches them from
// the disk for those who lack them (quorum.md 7).

// DefaultTail is how many bytes of committed entries stay in memory.
const DefaultTail = 8 << 20

// older is what a member remembers of the entries before the tail.
type older struct {
	first, last uint64      // 0: there are none
	terms       []termStart // in order; the first may begin before the first entry
	// controlEntries are the few entries that a member needs at its start: changes of the members and of the
	// cluster version, and the beginnings and ends of snapshots. Empty entries are here too, as the disk may
	// have a change of the members in their place: see addPage.
	controlEntries []*pb.Entry
	clock          time.Duration // the latest in an entry
}

type termStart struct{ index, term uint64 }

func (o *older) empty() bool { return o.last == 0 }

func (o *older) add(e *pb.Entry) {
	o.first, o.last = cmp.Or(o.first, e.GetIndex()), e.GetIndex()
	if n := len(o.terms); n == 0 || o.terms[n-1].term != e.GetTerm() {
		o.terms = append(o.terms, termStart{e.GetIndex(), e.GetTerm()})
	}
	kind := kindOf(e)
	if kind != 0 {
		o.clock = max(o.clock, clockOf(e))
	}
	if kind == 0 || kind == entryBegin || kind == entryEnd || kind == entryVersion {
		// Its data may be a part of a large batch.
		o.controlEntries = append(o.controlEntries, &pb.Entry{Term: e.Term, Index: e.Index, Type: e.Type, Data: slices.Clone(e.GetData())})
	}
}

// keep forgets the entries outside a range. It changes no slice, as a read of the disk may have a copy of o.
func (o *older) keep(first, last uint64) {
	o.first, o.last = max(o.first, first), min(o.last, last)
	if o.first > o.last {
		*o = older{}
		return
	}
	o.terms = slices.Clip(o.terms[o.termAt(o.first) : o.termAt(o.last)+1])
	o.controlEntries = slices.DeleteFunc(slices.Clone(o.controlEntries), func(e *pb.Entry) bool { return e.GetIndex() < o.first || e.GetIndex() > o.last })
}

// termAt returns the place in terms for one of the entries.
func (o *older) termAt(index uint64) int {
	i, exact := slices.BinarySearchFunc(o.terms, index, func(t termStart, index uint64) int { return cmp.Compare(t.index, index) })
	if exact {
		return i
	}
	return i - 1
}

func (o *older) term(index uint64) uint64 { return o.terms[o.termAt(index)].term }

// sizeOf is about how many bytes of memory an entry takes.
func sizeOf(e *pb.Entry) int { return len(e.GetData()) + entryOverhead }

// first is the index of the first entry, or of the next one if there is none. While the log is being loaded,
// entries may be missing between the base and this one.
func (s *State) first() uint64 {
	switch {
	case !s.older.empty():
		return s.older.first
	case len(s.entries) > 0:
		return s.entries[0].GetIndex()
	}
	return s.base.GetIndex() + 1
}

// last is the index of the last entry, or that of the base.
func (s *State) last() uint64 {
	if n := len(s.entries); n > 0 {
		return s.entries[n-1].GetIndex()
	}
	return max(s.older.last, s.base.GetIndex())
}

// termOf is for the base, and for an index from first to last.
func (s *State) termOf(index uint64) uint64 {
	switch {
	case index == s.base.GetIndex():
		return s.base.GetTerm()
	case index <= s.older.last:
		return s.older.term(index)
	}
	return s.entries[index-s.entries[0].GetIndex()].GetTerm()
}

// add appends an entry. It replaces the earlier one with its index, and all after that.
func (s *State) add(e *pb.Entry) {
	switch at := e.GetIndex(); {
	case at <= s.base.GetIndex():
		return
	case at < s.first(), at-1 > s.last():
		s.clear() // the file with those between them was removed, if a later base follows
	case at <= s.last():
		s.keep(s.first(), at-1)
	}
	s.entries = append(s.entries, e)
	s.tailBytes += sizeOf(e)
}

func (s *State) clear() {
	s.older = older{}
	s.entries, s.tailBytes = nil, 0
}

// keep forgets the entries outside a range.
func (s *State) keep(first, last uint64) {
	s.older.keep(first, last)
	s.keepInTail(first, last)
}

// keepInTail makes a new slice: others may still read the old one, and it would hold on to the entries that go.
func (s *State) keepInTail(first, last uint64) {
	var kept []*pb.Entry
	for _, e := range s.entries {
		if first <= e.GetIndex() && e.GetIndex() <= last {
			kept = append(kept, e)
		} else {
			s.tailBytes -= sizeOf(e)
		}
	}
	s.entries = kept
}

// trim leaves entries up to the index to the disk, if the tail has more than that many bytes. It takes a quarter
// of them or nothing, so that its cost for each entry is constant.
func (s *State) trim(most int, upTo uint64) {
	// In files that begin with those of a discarded log, an index and a term may not identify an entry.
	if s.tailBytes <= most || s.afterDiscarded {
		return
	}
	count, bytes := 0, 0
	for count < len(s.entries) && s.entries[count].GetIndex() <= upTo && s.tailBytes-bytes > most/2 {
		bytes += sizeOf(s.entries[count])
		count++
	}
	if count == 0 || bytes < most/4 {
		return
	}
	for _, e := range s.entries[:count] {
		s.older.add(e)
	}
	s.keepInTail(s.older.last+1, s.last())
}

// known returns the entries that are in memory: the control entries, and then the tail.
func (s *State) known() []*pb.Entry { return slices.Concat(s.older.controlEntries, s.entries) }
