package wal_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/storage/wal/waltest"
)

// A power cut may tear a batch and keep a later one, unless a sync came between the two.
func TestHoleBeforeAWholeBatch(t *testing.T) {
	for _, synced := range []bool{false, true} {
		disk := waltest.New()
		l, _ := openWith(t, disk, 0)
		must(t, l.Write([]byte("one")))
		must(t, l.SyncNow())
		must(t, l.Write([]byte("two")))
		sync := l.BeginSync(false)
		must(t, l.Write([]byte("three")))
		if synced {
			must(t, sync.Wait())
			must(t, l.EndSync(sync))
		}
		must(t, l.Write([]byte("four")))

		after := waltest.New() // without the mark
		after.Put(first, bytes.Replace(disk.Files()[first], []byte("two"), []byte("tWo"), 1))
		var batches []string
		err := wal.Read(after, func(b []byte) { batches = append(batches, string(b)) })
		if isDamage := errors.As(err, new(*wal.CorruptError)); isDamage != synced || !slices.Equal(batches, []string{"one"}) {
			t.Errorf("synced %t: %q, %v", synced, batches, err)
		}
	}
}

func TestReserve(t *testing.T) {
	disk := waltest.New()
	l, _ := openWith(t, disk, 0)
	must(t, l.Write([]byte("one")))
	must(t, l.Reserve(1000))
	size := l.Size()
	failures := 1
	disk.Fail = func() error {
		if failures--; failures == 0 {
			return errors.New("no space left on device")
		}
		return nil
	}
	must(t, l.Reserve(1000))
	must(t, l.Write([]byte("two")))
	must(t, l.Check())
	if _, batches := openWith(t, disk.Clone(), 0); l.Size() != size || size < 1000 || !slices.Equal(batches, []string{"one", "two"}) {
		t.Errorf("%q in %d bytes, want %d", batches, l.Size(), size)
	}
}
