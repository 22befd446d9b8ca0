package tablefile

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/core/versions"
)

// Whenever the process or the power fails, the files have the table of some position, which is not before the one that
// was reported.
func TestTableSurvivesAnyCrash(t *testing.T) {
	snapshots := 0
	for seed := range uint64(150) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { snapshots += crashAgainAndAgain(t, rand.New(rand.NewPCG(seed, 1))) })
	}
	if snapshots < 1000 {
		t.Errorf("only %d snapshots were written", snapshots)
	}
}

func crashAgainAndAgain(t *testing.T, rng *rand.Rand) (snapshots int) {
	r := newRigAt(t, versions.GuardedTable-1)
	r.disk.Reorder = rng.IntN(2) == 0
	r.heldAt = map[replication.Position]map[string]uint64{}
	r.record()
	change := func() {
		key := fmt.Sprint("key/", rng.IntN(20))
		if r.held[key] != 0 {
			r.release(key)
		} else {
			r.grant(key, time.Hour)
		}
	}
	turn := func() {
		continues := rng.IntN(2) == 0
		if !continues {
			r.file.Follow(nil, false)
			r.clearTable()
		}
		r.beginTerm(continues)
	}
	r.meddling = func() {
		change()
		if rng.IntN(100) == 0 {
			turn()
		}
	}
	failures := rng.Float64() / 100
	for range 6 {
		r.file.cfg.Unit = 1
		r.disk.Fail = func() error {
			if rng.Float64() < failures {
				return errors.New("input/output error")
			}
			return nil
		}
		var flush Flush
		flushing := false
		for range rng.IntN(400) {
			switch n := rng.IntN(100); {
			case n < 50:
				change()
			case n < 70:
				hadRows := r.file.composer.rows != nil || r.file.wal != nil && r.file.wantsSnapshot()
				r.file.Write()
				if hadRows && r.file.composer.flags&ends != 0 {
					snapshots++
				}
				if !flushing {
					flush, flushing = r.file.BeginFlush()
				}
			case n < 85 && flushing:
				r.file.EndFlush(flush, flush.Wait())
				flushing = false
			case n < 90:
				r.file.Flush()
			case n < 98:
				r.now += time.Duration(rng.IntN(300)) * time.Millisecond
			case n == 98 && rng.IntN(10) == 0:
				r.version = versions.GuardedTable
			default:
				turn()
			}
		}
		r.disk.Fail = nil
		promised := r.state().Written
		if rng.IntN(2) == 0 {
			promised = r.state().Flushed
			r.disk.Crash(rng)
		}
		at := r.start().Position
		if at.Compare(promised) < 0 {
			t.Fatalf("the table is at %v, and %v was reported", at, promised)
		}
		if want, known := r.heldAt[at]; !known || !maps.Equal(r.held, want) {
			t.Fatalf("the table of %v is %v, and was %v", at, r.held, want)
		}
		r.beginTerm(true)
	}
	return snapshots
}

// No cut, removal or changed byte gives a table that lacks a flushed change.
func TestDamageIsNeverTakenForATable(t *testing.T) {
	r := newRig(t)
	for i := range 6 {
		r.grantMany(i*2, i*2+2)
		r.file.Write()
		r.grant(fmt.Sprint("other/", i), time.Hour)
		r.settle()
	}
	whole, want, name := r.disk, maps.Clone(r.held), r.segments()[0]
	data := whole.Files()[name]
	used := len(data) - int(r.file.wal.Unused())
	check := func(what string, at int, damage func()) {
		t.Helper()
		r.disk = whole.Clone()
		damage()
		_, _, err := Open(r.config())
		if at < used {
			if !errors.Is(err, ErrDamaged) {
				t.Fatalf("%s at byte %d of %d: %v", what, at, used, err)
			}
			return
		}
		r.start()
		if !maps.Equal(r.held, want) {
			t.Fatalf("%s in the unused space has changed the table", what)
		}
	}
	for at := range used + 20 {
		check("a cut", at, func() { r.disk.Cut(name, at) })
		check("a changed bit", at, func() { r.disk.Files()[name][at] ^= 4 })
	}
	check("the removal", 0, func() { must(t, r.disk.Remove(name)) })
}

func TestMissingSnapshotIsDamage(t *testing.T) {
	r := newRigWithOldFiles(t)
	must(t, r.disk.Remove(r.segments()[0]))
	_, _, err := Open(r.config())
	if !errors.Is(err, ErrDamaged) {
		t.Errorf("a part of a snapshot was opened: %v", err)
	}
}

func TestFilesThatShrinkBeforeTheirRecordsAreReadGiveAnError(t *testing.T) {
	r := newRig(t)
	r.grantMany(0, 10)
	r.settle()
	_, saved, err := Open(r.config())
	must(t, err)
	name := r.segments()[0]
	r.disk.Cut(name, int(r.file.wal.Used())-1)
	err = saved.Records(func(*replication.Record) {})
	if !errors.Is(err, errChanged) {
		t.Errorf("a part of the table was read as the whole: %v", err)
	}
}

func TestFilesThatVanishAreWrittenAgain(t *testing.T) {
	r := newRig(t)
	r.grantMany(0, 10)
	r.settle()
	must(t, r.disk.Remove(r.segments()[0]))
	r.pass(time.Second)
	if !r.state().Failed || len(r.file.Problems()) != 1 {
		t.Errorf("the removal was not noticed: %+v, %q", r.state(), r.file.Problems())
	}
	r.pass(2 * time.Second)
	r.wantFlushed()
	r.wantSameAfterCrash()
}

func TestFailedFlushIsNotReportedLater(t *testing.T) {
	r := newRig(t)
	flushed := r.state().Flushed
	r.grant("key", time.Hour)
	r.file.Flush()
	r.file.Write()
	flush, _ := r.file.BeginFlush()
	r.file.EndFlush(flush, errors.New("input/output error"))
	r.file.Follow(nil, false) // so no snapshot follows
	r.pass(3 * time.Second)
	if got := r.state().Flushed; got != flushed {
		t.Errorf("%v counts as flushed, want %v", got, flushed)
	}
}

func TestOverrunLogIsMendedByASnapshot(t *testing.T) {
	r := newRig(t)
	r.grantMany(0, 12_000)
	r.settle()
	r.wantFlushed()
	r.wantSameAfterCrash()
}
