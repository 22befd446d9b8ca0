package wal_test

import (
	"bytes"
	"runtime"
	"testing"

	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/storage/wal/waltest"
)

func openWithSpare(t *testing.T, disk *waltest.Disk) *wal.Log {
	t.Helper()
	l, err := wal.OpenWithSpare(disk, func([]byte) {}, func() error { return nil })
	must(t, err)
	return l
}

// largeLog returns a log with 2 MiB of batches, and about as much unused space.
func largeLog(t *testing.T) (disk *waltest.Disk, unused int64) {
	t.Helper()
	disk = waltest.New()
	l := openWithSpare(t, disk)
	for range 8 {
		must(t, l.Write(bytes.Repeat([]byte("x"), 1+256<<10)))
	}
	must(t, l.Reserve(2<<20))
	must(t, l.SyncNow())
	return disk, l.Unused()
}

// The garbage of a start would stay in the memory of the process.
func TestReadingAllocatesLittle(t *testing.T) {
	disk, _ := largeLog(t)
	must(t, openWithSpare(t, disk).Write([]byte("x"))) // a reader copies all that follows the last sync
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	must(t, wal.ReadWithSpare(disk, func([]byte) {}))
	runtime.ReadMemStats(&after)
	if got := after.TotalAlloc - before.TotalAlloc; got > 2<<20 {
		t.Errorf("%d bytes were allocated for a file of %d", got, disk.Bytes())
	}
}

func TestEachPartOfTheUnusedSpaceIsChecked(t *testing.T) {
	disk, unused := largeLog(t)
	if l := openWithSpare(t, disk.Clone()); l.Unused() != unused || l.Truncated() != 0 {
		t.Errorf("%d bytes are unused and %d truncated, want %d and 0", l.Unused(), l.Truncated(), unused)
	}
	for _, fromEnd := range []int64{1, unused / 2, unused} {
		torn := disk.Clone()
		data := bytes.Clone(torn.Files()[first])
		data[int64(len(data))-fromEnd] = 0
		torn.Put(first, data)
		if l := openWithSpare(t, torn); l.Unused() != 0 || l.Truncated() == 0 {
			t.Errorf("a wrong byte %d before the end counts as unused space", fromEnd)
		}
	}
}
