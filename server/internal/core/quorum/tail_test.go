package quorum

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/stile-lock/stile/server/internal/core/versions"
)

// change returns an entry with changes of the table. Unlike an entry without a kind, it does not stay in memory.
func change(term, index uint64) *pb.Entry {
	e := entry(term, index)
	e.Data = binary.BigEndian.AppendUint64([]byte{entryRecords}, index)
	return e
}

// randomLog returns the batches of a member whose uncommitted entries are often replaced.
func randomLog(rng *rand.Rand, version int) (batches [][]byte) {
	batches = [][]byte{appendBase(AppendID(appendVersion(nil, version), 7), itemReplaced, base(1))}
	term, first, commit, last := uint64(1), uint64(1), uint64(1), uint64(1)
	for range 1 + rng.IntN(80) {
		if rng.IntN(5) == 0 {
			term, last = term+1, commit+rng.Uint64N(last-commit+1)
		}
		from := last + 1
		last += 1 + rng.Uint64N(4)
		commit += rng.Uint64N(last - commit + 1)
		batch := appendHard(nil, hard(term, commit))
		for i := from; i <= last; i++ {
			e := change(term, i)
			if rng.IntN(20) == 0 {
				e.Type = pb.EntryConfChangeV2.Enum()
			}
			batch = appendEntry(batch, e)
		}
		batches = append(batches, batch)
		if rng.IntN(20) == 0 {
			first += rng.Uint64N(commit - first + 1)
			batches = append(batches, appendHard(appendBase(nil, itemBase, base(first)), hard(term, first)))
		}
	}
	if rng.IntN(4) == 0 {
		batches = append(batches, []byte{itemDetached})
	}
	return batches
}

func loadWithTail(t *testing.T, batches [][]byte, tail int) State {
	t.Helper()
	loader := Loader{Tail: tail}
	for _, b := range batches {
		loader.Add(b)
	}
	s, err := loader.State()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// With a short tail and reads of the disk, a log has what it has when all of it is in memory.
func TestTailAndDiskHaveTheWholeLog(t *testing.T) {
	read := 0
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 45))
		batches := randomLog(rng, versions.Oldest)
		whole := loadWithTail(t, batches, math.MaxInt)
		l := &engineLog{State: loadWithTail(t, batches, 256<<rng.IntN(4))}
		if l.Position() != whole.Position() || l.hard.GetCommit() < l.older.last {
			t.Fatalf("seed %d: at %s with the commit index %d, want %s", seed, l.Position(), l.hard.GetCommit(), whole.Position())
		}
		var got []*pb.Entry
		for next := l.first(); next <= l.last(); next = l.first() + uint64(len(got)) {
			entries, err := l.Entries(next, l.last()+1, rng.Uint64N(200))
			if err != nil {
				t.Fatal(err)
			}
			if got = append(got, entries...); len(entries) > 0 {
				continue
			}
			r := reading{older: l.older, next: next, bytesLeft: 1 + rng.IntN(1000)}
			_ = slices.ContainsFunc(batches, func(b []byte) bool { return !r.take(b) })
			l.addPage(r.entries, 0)
			read += len(r.entries)
		}
		if !slices.EqualFunc(whole.entries, got, func(a, b *pb.Entry) bool { return proto.Equal(a, b) && l.termOf(a.GetIndex()) == a.GetTerm() }) {
			t.Fatalf("seed %d: got\n%v\nwant\n%v", seed, got, whole.entries)
		}
	}
	if read < 1000 {
		t.Errorf("only %d entries were read from the disk", read)
	}
}

// ForceNewCluster makes a change of the members void in memory only. It stays void when it leaves the tail later.
func TestVoidChangeStaysVoidBeforeTheTail(t *testing.T) {
	change := entry(1, 2)
	change.Type = pb.EntryConfChangeV2.Enum()
	batches := [][]byte{
		appendBase(AppendID(appendVersion(nil, versions.Oldest), 7), itemReplaced, base(1)),
		appendEntry(appendHard(nil, hard(1, 2)), change),
		{itemDetached},
		append(appendHard(nil, hard(2, 100)), entries(3, 100, 2)...),
	}
	l := &engineLog{State: loadWithTail(t, batches, 1<<10)}
	r := reading{older: l.older, next: 2, bytesLeft: 1}
	_ = slices.ContainsFunc(batches, func(b []byte) bool { return !r.take(b) })
	l.addPage(r.entries, 0)
	got, err := l.Entries(2, 3, 0)
	if err != nil || len(got) != 1 || got[0].GetType() != pb.EntryNormal || len(got[0].GetData()) > 0 {
		t.Errorf("got %v and the error %v, want an empty entry", got, err)
	}
}

func TestTailIsBounded(t *testing.T) {
	const tail = 4 << 10
	start := func(version int) []byte {
		return appendBase(AppendID(appendVersion(nil, version), 7), itemReplaced, base(1))
	}
	kept := func(batches ...[]byte) int {
		for i := uint64(2); i <= 1001; i++ {
			batches = append(batches, appendEntry(appendHard(nil, hard(1, i-1)), change(1, i)))
		}
		s := loadWithTail(t, batches, tail)
		return len(s.known())
	}
	if got := kept(start(versions.Oldest)); got > tail/entryOverhead {
		t.Errorf("%d entries are in memory", got)
	}
	if got := kept(start(versions.Oldest), []byte{itemDiscarded}, start(versions.Oldest)); got != 1000 {
		t.Errorf("behind a discarded log, %d entries are in memory", got)
	}
}
