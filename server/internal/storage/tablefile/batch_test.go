package tablefile

import (
	"errors"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/storage/wal/waltest"
)

func TestLaterFormatIsNoDamage(t *testing.T) {
	r := newRig(t)
	must(t, r.file.wal.Write([]byte{format + 1}))
	r.grant("a batch that can be read", time.Hour)
	r.settle()
	_, _, err := Open(r.config())
	if !errors.Is(err, ErrLater) || errors.Is(err, ErrDamaged) {
		t.Error(err)
	}
}

// The loader refuses what it can't read, and reads the rest without a panic.
func FuzzLoad(f *testing.F) {
	r := &rig{t: new(testing.T), disk: waltest.New(), now: time.Hour}
	r.start()
	r.beginTerm(false)
	r.grantMany(0, 2)
	r.settle()
	r.release("key/0")
	r.settle()
	var batches [][]byte
	err := wal.Read(r.disk, func(b []byte) { batches = append(batches, b) })
	if err != nil || len(batches) < 2 {
		f.Fatalf("%d batches: %v", len(batches), err)
	}
	f.Add(batches[0], batches[len(batches)-1])
	f.Fuzz(func(t *testing.T, first, second []byte) {
		var l loader
		l.add(first)
		l.add(second)
		if l.check() != nil {
			return
		}
		again := func(each func([]byte)) error {
			each(first)
			each(second)
			return nil
		}
		err := l.saved(again, 1, time.Hour).Records(func(rec *replication.Record) {
			if rec.Kind == 0 || rec.Change.Lease < 0 {
				t.Fatalf("the record %+v", rec)
			}
		})
		if err != nil && !errors.Is(err, errMalformed) {
			t.Fatal(err)
		}
	})
}
