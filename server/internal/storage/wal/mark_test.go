package wal_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/storage/wal/waltest"
)

const first, second = "0000000000000000.log", "0000000000000001.log"

// twoFiles returns a log whose process has ended after its last write.
func twoFiles(t *testing.T) (*waltest.Disk, *wal.Log) {
	disk := waltest.New()
	l, _ := open(t, disk)
	appendAll(t, l, 10, 13)
	if err := l.Compact(1, []byte("head")); err != nil {
		t.Fatal(err)
	}
	appendAll(t, l, 13, 16)
	return disk, l
}

// No change of the last file passes for a whole log, also not at the second start.
func TestLostEnd(t *testing.T) {
	whole, l := twoFiles(t)
	must(t, l.Close())
	data := whole.Files()[second]
	damages := map[string][]byte{"removed": nil}
	for at := range data {
		flipped := slices.Clone(data)
		flipped[at] ^= 1
		damages[fmt.Sprint("a bit of byte ", at)] = flipped
		damages[fmt.Sprint("cut at ", at)] = append([]byte{}, data[:at]...)
		damages[fmt.Sprint("zeros from ", at)] = append(slices.Clone(data[:at]), make([]byte, len(data)-at)...)
	}
	for name, damaged := range damages {
		disk := whole.Clone()
		if disk.Put(second, damaged); damaged == nil {
			_ = disk.Remove(second)
		}
		for start := range 2 {
			if l, _, err := tryOpen(disk); err == nil && !l.Lost() {
				t.Errorf("%s: start %d finds nothing wrong", name, start+1)
			}
		}
	}
	whole.Put(second, append(slices.Clone(data), "a torn write"...))
	if l, _ := open(t, whole); l.Lost() || l.Truncated() == 0 {
		t.Error("a torn write counts as a loss")
	}
}

func TestNothingLeft(t *testing.T) {
	disk, _ := twoFiles(t)
	_, _ = disk.Remove(first), disk.Remove(second)
	if _, _, err := tryOpen(disk); !errors.Is(err, wal.ErrEmpty) || len(disk.Files()) != 1 {
		t.Errorf("got %v, and %d files", err, len(disk.Files()))
	}
}

// An interrupted Replace leaves the whole new log, or one that is known to be damaged.
func TestReplace(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 3))
		disk, l := twoFiles(t)
		if err := errors.Join(l.Check(), disk.SyncFile(wal.MarkName)); err != nil {
			t.Fatal(err)
		}
		if disk.Put(second, nil); seed%2 == 0 {
			_ = disk.Remove(second)
		}
		if err := l.Check(); !errors.As(err, new(*wal.CorruptError)) {
			t.Fatalf("Check returns %v", err)
		}
		left := rng.IntN(25)
		disk.Fail = func() error {
			if left--; left < 0 {
				return io.ErrClosedPipe
			}
			return nil
		}
		failed := l.Replace(func(yield func(uint64, []byte) bool) { _ = yield(1, []byte("a")) && yield(2, []byte("b")) })
		disk.Fail = nil
		disk.Crash(rng)
		l, batches, err := tryOpen(disk)
		if damaged := err != nil || l.Lost(); damaged && failed == nil || !damaged && !slices.Equal(texts(batches), []string{"a", "b"}) {
			t.Fatalf("seed %d: after %v the log has %q, %v", seed, failed, texts(batches), err)
		}
	}
}

// pageCache keeps the data of a failed sync in memory only, and reports later syncs as successful, as Linux does.
type pageCache struct {
	*waltest.Disk
	unwritten []byte
}

func (c *pageCache) WriteAt(name string, data []byte, offset int64) error {
	if name == second && bytes.HasSuffix(data, c.unwritten) {
		c.unwritten = nil
	}
	return c.Disk.WriteAt(name, data, offset)
}

func TestWriteAfterFailedSyncIsRepeated(t *testing.T) {
	disk, l := twoFiles(t)
	disk.Fail = func() error { return io.ErrClosedPipe }
	if l.Append(20, []byte("only in memory")) == nil {
		t.Fatal("the write has succeeded")
	}
	disk.Fail = nil
	cache := &pageCache{disk, []byte("only in memory")}
	if _, batches := open(t, cache); batches[len(batches)-1] != "only in memory" || cache.unwritten != nil {
		t.Error("the last batch is taken from the page cache, and not written again")
	}
}

// A torn write may be full of plausible lengths. Checking each would take hours here.
func TestLongTornWrite(t *testing.T) {
	disk, l := twoFiles(t)
	must(t, l.Close())
	torn := bytes.Repeat(binary.LittleEndian.AppendUint32(nil, 8<<20), 4<<20)
	disk.Put(second, slices.Concat(disk.Files()[second], torn))
	if l, _ := open(t, disk); l.Truncated() != len(torn) {
		t.Errorf("%d bytes were removed", l.Truncated())
	}
}

func FuzzOpen(f *testing.F) {
	f.Add([]byte("torn"), []byte("a mark"))
	f.Fuzz(func(t *testing.T, tail, mark []byte) {
		disk, l := twoFiles(t)
		must(t, l.Close())
		_, want := open(t, disk)
		disk.Put(second, slices.Concat(disk.Files()[second], tail))
		disk.Put(wal.MarkName, mark)
		if _, got, err := tryOpen(disk); err == nil && (len(got) < len(want) || !slices.Equal(texts(got[:len(want)]), want)) {
			t.Errorf("got %q, want %q", texts(got), want)
		}
	})
}

// What is confirmed after a failed sync and a new Open outlasts a power cut, although the kernel has lost the failed write.
func TestDataThatOnlyTheCacheHasIsDropped(t *testing.T) {
	disk := waltest.New()
	disk.Phantoms = true
	l, _ := open(t, disk)
	appendAll(t, l, 1, 2)
	disk.Fail = failAfter(1)
	if l.Append(2, []byte("lost")) == nil {
		t.Fatal("the sync has succeeded")
	}
	disk.Fail = nil
	l, _ = open(t, disk)
	appendAll(t, l, 2, 4)
	disk.Crash(rand.New(rand.NewPCG(1, 1)))
	_, got := open(t, disk)
	if !slices.Equal(got, written(1, 4)) {
		t.Errorf("the log has %q", got)
	}
}

// failAfter lets some calls of a disk succeed, and fails all later ones.
func failAfter(calls int) func() error {
	return func() error {
		calls--
		if calls < 0 {
			return errors.New("input/output error")
		}
		return nil
	}
}
