package wal_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/storage/wal/waltest"
)

// ahead is small, so that files often grow.
const ahead = 200

// tryOpen returns the log and its batches.
func tryOpen(disk wal.FS) (l *wal.Log, batches [][]byte, err error) {
	l, err = wal.Open(disk, ahead, func(b []byte) { batches = append(batches, b) }, func() error { return nil })
	return l, batches, err
}

func open(t *testing.T, fs wal.FS) (*wal.Log, []string) {
	t.Helper()
	l, batches, err := tryOpen(fs)
	if err != nil {
		t.Fatal(err)
	}
	return l, texts(batches)
}

// withoutMark returns a copy of a disk, as a release has left it that knew no marks.
func withoutMark(disk *waltest.Disk) *waltest.Disk {
	disk = disk.Clone()
	_ = disk.Remove(wal.MarkName)
	return disk
}

func texts(batches [][]byte) []string {
	all := []string{}
	for _, b := range batches {
		all = append(all, string(b))
	}
	return all
}

func appendAll(t *testing.T, l *wal.Log, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		if err := l.Append(uint64(i), fmt.Appendf(nil, "batch %d", i)); err != nil {
			t.Fatal(err)
		}
	}
}

func written(from, to int) []string {
	all := []string{}
	for i := from; i < to; i++ {
		all = append(all, fmt.Sprintf("batch %d", i))
	}
	return all
}

func TestCompact(t *testing.T) {
	dir := waltest.New()
	l, got := open(t, dir)
	if len(got) > 0 {
		t.Errorf("an empty directory has %v", got)
	}
	appendAll(t, l, 1, 4)
	if err := l.Compact(2, []byte("head")); err != nil {
		t.Fatal(err)
	}
	appendAll(t, l, 4, 6)
	if err := l.Compact(5, []byte("second head")); err != nil {
		t.Fatal(err)
	}
	appendAll(t, l, 6, 8)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l, got = open(t, dir)
	defer l.Close()
	if diff := cmp.Diff(append([]string{"second head"}, written(6, 8)...), got); diff != "" {
		t.Error(diff)
	}
	if names, _ := dir.List(); len(names) != 2 {
		t.Errorf("the directory has %v, want one file and the mark", names)
	}
}

// TestCompactKeeps: a segment stays as long as one of its batches is needed, also after a restart.
func TestCompactKeeps(t *testing.T) {
	disk := waltest.New()
	l, _ := open(t, disk)
	appendAll(t, l, 1, 4)
	l, _ = open(t, disk)
	if err := l.Compact(2, []byte("head")); err != nil {
		t.Fatal(err)
	}
	_, got := open(t, disk)
	if diff := cmp.Diff(append(written(1, 4), "head"), got); diff != "" {
		t.Error(diff)
	}
}

// TestEveryCut: of a log that ends anywhere, all whole batches are there, and it goes on from them.
func TestEveryCut(t *testing.T) {
	disk := waltest.New()
	ends := []int{0}
	for i := range 5 {
		l, _ := open(t, disk)
		appendAll(t, l, i+1, i+2)
		must(t, l.Close())
		ends = append(ends, len(disk.Files()["0000000000000000.log"]))
	}
	whole := disk.Files()["0000000000000000.log"]
	for cut := range len(whole) + 1 {
		for _, tail := range []int{0, 1, 100} { // zeros may follow
			disk := waltest.New()
			disk.Put("0000000000000000.log", append(slices.Clone(whole[:cut]), make([]byte, tail)...))
			l, got := open(t, disk)
			count := 0
			for count+1 < len(ends) && ends[count+1] <= cut {
				count++
			}
			if diff := cmp.Diff(written(1, count+1), got); diff != "" {
				t.Fatalf("cut at %d: %s", cut, diff)
			}
			if want := cut + tail - ends[count]; l.Truncated() != want {
				t.Fatalf("cut at %d: %d bytes were truncated, want %d", cut, l.Truncated(), want)
			}
			appendAll(t, l, count+1, count+3)
			if _, got = open(t, disk); !slices.Equal(got, written(1, count+3)) {
				t.Fatalf("cut at %d, then two more batches: got %v", cut, got)
			}
		}
	}
}

// TestEveryFlippedBit: a damaged log is refused. Only if the last batch is damaged, which looks
// like a write that a crash has interrupted, that batch is missing.
func TestEveryFlippedBit(t *testing.T) {
	disk := waltest.New()
	l, _ := open(t, disk)
	appendAll(t, l, 1, 4)
	if err := l.Compact(1, []byte("head")); err != nil {
		t.Fatal(err)
	}
	appendAll(t, l, 4, 7)
	must(t, l.Close())
	disk = withoutMark(disk)
	all := append(append(written(1, 4), "head"), written(4, 7)...)
	for name, data := range disk.Files() {
		for bit := range 8 * len(data) {
			damaged := disk.Clone()
			damaged.Files()[name][bit/8] ^= 1 << (bit % 8)
			_, batches, err := tryOpen(damaged)
			var corrupt *wal.CorruptError
			if !errors.As(err, &corrupt) && !(err == nil && name == "0000000000000001.log" && slices.Equal(texts(batches), all[:len(all)-1])) {
				t.Fatalf("%s, bit %d: got %v, error %v", name, bit, texts(batches), err)
			}
		}
	}
}

func TestMissingFile(t *testing.T) {
	disk := waltest.New()
	l, _ := open(t, disk)
	for i := range 3 {
		appendAll(t, l, 10+i, 11+i)
		if err := l.Compact(1, []byte("head")); err != nil {
			t.Fatal(err)
		}
	}
	files := disk.Files()
	for _, gone := range slices.Sorted(maps.Keys(files))[1:3] {
		damaged := disk.Clone()
		damaged.Remove(gone)
		if _, _, err := tryOpen(damaged); err == nil {
			t.Errorf("a log without %s was opened", gone)
		}
	}
	lost := waltest.New()
	lost.Put("0000000000000003.log", nil)
	if _, _, err := tryOpen(lost); err == nil {
		t.Error("a log whose only file is empty was opened, and files before it were removed")
	}
}

// A disk that is mounted on the directory has a lost+found, and operators rename a log to keep it.
func TestOtherFiles(t *testing.T) {
	disk := waltest.New()
	disk.Put("lost+found", nil)
	disk.Put("0000000000000000.log.old", []byte("old"))
	l, batches, err := tryOpen(disk)
	if err != nil || len(batches) != 0 {
		t.Fatalf("a new log beside other files: %d batches, %v", len(batches), err)
	}
	appendAll(t, l, 1, 2)
	if _, batches := open(t, disk); len(batches) != 1 {
		t.Errorf("%d batches, want 1", len(batches))
	}
}

// crashes runs a log through many losses of power, most of them during a write. It returns an
// error if an acknowledged batch is missing, or if one is there that was not written.
func crashes(seed uint64, forget bool) error {
	rng := rand.New(rand.NewPCG(seed, 1))
	disk := waltest.New()
	disk.Forget = forget
	var acked []string // after the last acknowledged Compact, which may drop all before it
	var trying string  // the batch of the interrupted write
	next := 1
	for range 20 {
		l, batches, err := tryOpen(disk)
		if err != nil {
			return err
		}
		got := texts(batches)
		if len(got) > 0 && got[len(got)-1] == trying {
			if acked = append(acked, trying); strings.HasPrefix(trying, "head") {
				acked = acked[len(acked)-1:]
			}
		}
		if len(got) < len(acked) || !slices.Equal(got[len(got)-len(acked):], acked) {
			return fmt.Errorf("got %v, want the end %v", got, acked)
		}
		operations := rng.IntN(20)
		disk.Fail = func() error {
			if operations--; operations < 0 {
				return errors.New("the power is lost")
			}
			return nil
		}
		for ; err == nil; next++ {
			if rng.IntN(4) == 0 {
				trying = fmt.Sprintf("head %d", next)
				if err = l.Compact(uint64(next-rng.IntN(3)), []byte(trying)); err == nil {
					acked = []string{trying}
				}
				continue
			}
			trying = fmt.Sprintf("batch %d", next)
			if err = l.Append(uint64(next), []byte(trying)); err == nil {
				acked = append(acked, trying)
			}
		}
		disk.Fail = nil
		disk.Crash(rng)
	}
	return nil
}

func TestCrashes(t *testing.T) {
	for seed := range uint64(2000) {
		if err := crashes(seed, false); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	for seed := range uint64(100) {
		if crashes(seed, true) != nil {
			return
		}
	}
	t.Error("nothing was noticed although no sync had an effect")
}

func TestFailedWrite(t *testing.T) {
	disk := waltest.New()
	l, _ := open(t, disk)
	full := errors.New("no space left")
	disk.Fail = func() error { return full }
	if err := l.Append(1, []byte("x")); !errors.Is(err, full) {
		t.Errorf("Append returned %v", err)
	}
	disk.Fail = nil
	if err := l.Append(1, nil); err == nil {
		t.Error("an empty batch was appended")
	}
}
