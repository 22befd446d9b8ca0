package wal_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/storage/wal/waltest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openWith(t *testing.T, disk wal.FS, ahead int64) (l *wal.Log, batches []string) {
	t.Helper()
	l, err := wal.Open(disk, ahead, func(b []byte) { batches = append(batches, string(b)) }, func() error { return nil })
	must(t, err)
	return l, batches
}

// withSpace returns a log with six batches and unused space, and where the batches end.
func withSpace(t *testing.T) (disk *waltest.Disk, l *wal.Log, end int) {
	disk = waltest.New()
	l, _ = open(t, disk)
	appendAll(t, l, 10, 16)
	return disk, l, bytes.LastIndex(disk.Files()[first], []byte("batch 15")) + len("batch 15")
}

func TestUnusedSpace(t *testing.T) {
	disk, l, end := withSpace(t)
	size := len(disk.Files()[first])
	appendAll(t, l, 16, 17)
	if now := len(disk.Files()[first]); now != size || l.Size() != int64(size) || l.Check() != nil {
		t.Errorf("the file has grown from %d to %d bytes; Size is %d, and Check says %v", size, now, l.Size(), l.Check())
	}
	again, batches := open(t, disk.Clone())
	if again.Lost() || again.Truncated() > 0 || !slices.Equal(batches, written(10, 17)) {
		t.Errorf("after a kill: %q, lost: %t, %d bytes truncated", batches, again.Lost(), again.Truncated())
	}
	must(t, l.Close())
	if got, want := len(disk.Files()[first]), end+16+len("batch 16"); got != want {
		t.Errorf("a closed log has %d bytes, want %d", got, want)
	}
}

// No change of a batch passes for unused space. Without the mark, only the last writes can vanish unnoticed, as
// they can from a file that grows; zeros can't.
func TestLostEndBeforeUnusedSpace(t *testing.T) {
	whole, _, end := withSpace(t)
	data := whole.Files()[first]
	unwritten := bytes.Repeat([]byte("unused by stile\n"), len(data))[:len(data)]
	for at := range end {
		flipped := slices.Clone(data)
		flipped[at] ^= 1
		for name, c := range map[string]struct {
			data      []byte
			needsMark bool
		}{
			"a flipped bit":           {flipped, false},
			"zeros to the file's end": {slices.Concat(data[:at], make([]byte, len(data)-at)), false},
			"zeros to the log's end":  {slices.Concat(data[:at], make([]byte, end-at), data[end:]), false},
			"a cut":                   {data[:at], true},
			"lost writes":             {slices.Concat(data[:at], unwritten[at:]), true},
		} {
			disk := whole.Clone()
			disk.Put(first, c.data)
			unmarked := withoutMark(disk)
			for start := range 2 {
				if l, _, err := tryOpen(disk); err == nil && !l.Lost() {
					t.Errorf("%s at %d: start %d finds nothing wrong", name, at, start+1)
				}
			}
			if l, _, err := tryOpen(unmarked); !c.needsMark && err == nil && l.Truncated() == 0 {
				t.Errorf("%s at %d passes for unused space", name, at)
			}
		}
	}
}

// A lost write leaves unused space in the middle. Also a long last batch shows that.
func TestLostWriteInTheMiddle(t *testing.T) {
	for _, last := range [][]byte{[]byte("short"), make([]byte, 5000), append(make([]byte, 5003), "stile\n"...)} {
		disk, l, end := withSpace(t)
		before := slices.Clone(disk.Files()[first])
		appendAll(t, l, 16, 17)
		must(t, l.Append(17, last))
		copy(disk.Files()[first][end:], before[end:end+16+len("batch 16")])
		if _, _, err := tryOpen(disk); !errors.As(err, new(*wal.CorruptError)) {
			t.Errorf("with a last batch of %d bytes: %v", len(last), err)
		}
	}
}

// A write at an offset makes a file that was cut long again.
func TestCutIsNoticedAfterWrites(t *testing.T) {
	for writes := range 25 {
		for _, compacts := range []bool{false, true} {
			disk, l, _ := withSpace(t)
			disk.Cut(first, 0)
			appendAll(t, l, 16, 16+writes)
			if compacts {
				must(t, l.Compact(1, []byte("head")))
			}
			if err := l.Check(); !errors.As(err, new(*wal.CorruptError)) {
				t.Errorf("after %d writes, compacted: %t: Check returns %v", writes, compacts, err)
			}
		}
	}
}

// After a loss of power at any point, also within an overwrite, the log is whole and has all acknowledged batches.
func TestCrashesWithUnusedSpace(t *testing.T) {
	for seed := range uint64(300) {
		rng, disk := rand.New(rand.NewPCG(seed, 4)), waltest.New()
		l, _ := open(t, disk)
		appendAll(t, l, 10, 11)
		for next, life := 11, 0; life < 10; life++ {
			left := rng.IntN(40)
			disk.Fail = func() error {
				if left--; left < 0 {
					return io.ErrClosedPipe
				}
				return nil
			}
			write := func() error {
				if rng.IntN(6) == 0 {
					return l.Compact(1, fmt.Append(nil, "batch ", next))
				}
				return l.Append(uint64(next), fmt.Append(nil, "batch ", next))
			}
			for write() == nil {
				next++
			}
			disk.Fail = nil
			disk.Crash(rng)
			var batches []string
			l, batches = openWith(t, disk, 1+rng.Int64N(150))
			if len(batches) > next-10 {
				next++ // the interrupted write
			}
			if l.Lost() || !slices.Equal(batches, written(10, next)) {
				t.Fatalf("seed %d: lost: %t; got %q, want up to %d", seed, l.Lost(), batches, next-1)
			}
		}
	}
}

// From finds each batch and begins shortly before it, although indexes may fall, and also after a start.
func TestFrom(t *testing.T) {
	const size = 10 << 10
	rng, disk := rand.New(rand.NewPCG(1, 5)), waltest.New()
	l, _ := openWith(t, disk, 3*size)
	var indexes []uint64
	for i, index := 0, uint64(10); i < 60; i++ {
		index = index + 4 - rng.Uint64N(6)
		indexes = append(indexes, index)
		must(t, l.Append(index, bytes.Repeat([]byte{byte(i)}, size)))
		if i%25 == 24 {
			must(t, l.Compact(1, []byte("head")))
		}
	}
	reopened, _ := open(t, disk.Clone())
	for _, l := range []*wal.Log{l, reopened} {
		for _, index := range indexes {
			var got []int
			must(t, l.From(index, func(b []byte) bool {
				if len(b) == size {
					got = append(got, int(b[0]))
				}
				return true
			}))
			want := slices.IndexFunc(indexes, func(i uint64) bool { return i >= index })
			if got[0] > want || got[0] < want-7 || len(got) != len(indexes)-got[0] || !slices.IsSorted(got) {
				t.Fatalf("index %d is in batch %d: got %v", index, want, got)
			}
		}
	}
	for name, damage := range map[string]func(*waltest.Disk){
		"changed": func(d *waltest.Disk) { d.Files()[second][100]++ },
		"cut":     func(d *waltest.Disk) { d.Cut(second, 50) },
		"removed": func(d *waltest.Disk) { must(t, d.Remove(first)) },
	} {
		damaged := disk.Clone()
		l, _ := open(t, damaged)
		damage(damaged)
		if err := l.From(0, func([]byte) bool { return true }); !errors.As(err, new(*wal.CorruptError)) {
			t.Errorf("a file was %s, and From returns %v", name, err)
		}
	}
}
