package tablefile

import (
	"errors"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// newRigWithOldFiles has the files that 63cbf742 leaves when it is killed during a snapshot: the second file has the
// beginning of that snapshot, and a change that continues the first file. The rig is not started.
func newRigWithOldFiles(t *testing.T) *rig {
	r := newRigAt(t, versions.GuardedTable-1)
	r.grantMany(0, 2000)
	r.settle()
	must(t, r.disk.Remove(wal.SpareName))
	r.grant("in-the-second-file", time.Hour)
	c := &r.file.composer
	c.begin(r.boot, &c.note)
	c.beginSnapshot()
	c.addRows()
	c.stamp(c.buf, c.flags|inSnapshot, r.now)

	log, err := wal.Open(r.disk, 0, func([]byte) {}, func() error { return nil })
	must(t, err)
	r.disk.Pinned = r.segments()[0]
	must(t, log.Compact(0, c.buf))
	r.disk.Pinned = ""
	if got := r.segments(); len(got) != 2 {
		t.Fatalf("the files are %q", got)
	}
	return r
}

func (r *rig) wantNames(pattern string) {
	r.t.Helper()
	isOther := func(name string) bool {
		matches, _ := path.Match(pattern, name)
		return !matches
	}
	if names := r.segments(); len(names) == 0 || slices.ContainsFunc(names, isOther) {
		r.t.Fatalf("the files are %q, want %s", names, pattern)
	}
}

// failAfter lets some calls of the disk succeed, and fails all later ones. It returns whether one has failed.
func (r *rig) failAfter(calls int) (hasFailed func() bool) {
	r.disk.Fail = func() error {
		calls--
		if calls < 0 {
			return errors.New("input/output error")
		}
		return nil
	}
	return func() bool { return calls < 0 }
}

// cutPowerAtEachStep has the power fail after each call of the disk that act causes, and checks the table then.
func (r *rig) cutPowerAtEachStep(prepare, act, check func()) {
	r.t.Helper()
	before, want := r.disk, maps.Clone(r.held)
	for calls, isCut := 0, true; isCut; calls++ {
		for seed := range uint64(4) {
			r.disk = before.Clone()
			prepare()
			hasFailed := r.failAfter(calls)
			act()
			isCut, r.disk.Fail = hasFailed(), nil
			r.disk.Crash(rand.New(rand.NewPCG(seed, uint64(calls))))
			check()
			r.start()
			if !maps.Equal(r.held, want) {
				r.t.Fatalf("%d locks of %d after a power cut at call %d", len(r.held), len(want), calls)
			}
		}
	}
}

func TestFilesAreRenamedWhenTheVersionRises(t *testing.T) {
	r := newRigWithOldFiles(t)
	runBelowVersion := func() {
		r.version = versions.GuardedTable - 1
		r.start()
		r.beginTerm(true)
		r.pass(time.Second)
		r.wantNames("*.log")
	}
	raiseVersion := func() {
		r.version = versions.GuardedTable
		r.settle()
	}
	r.cutPowerAtEachStep(runBelowVersion, raiseVersion, func() {})
	r.wantNames("*.wal")
}

func TestFilesAreRenamedAtAStart(t *testing.T) {
	r := newRigWithOldFiles(t)
	r.version = versions.GuardedTable
	r.cutPowerAtEachStep(func() { r.start() }, r.settle, func() {})
	r.wantNames("*.wal")
}

func TestRefusedRenamingIsRepeated(t *testing.T) {
	r := newRigAt(t, versions.GuardedTable-1)
	r.grantMany(0, 10)
	r.disk.Pinned, r.version = r.segments()[0], versions.GuardedTable
	r.renewOften(100)
	r.wantNames("*.log")
	r.disk.Pinned = ""
	r.pass(time.Second)
	r.wantNames("*.wal")
	r.wantSameAfterCrash()
}

// wal.Read is as strict as 63cbf742, which allows unused space only in the last file.
func TestSnapshotBelowTheVersionLeavesWhatTheLatestReleaseReads(t *testing.T) {
	r := newRigAt(t, versions.GuardedTable-1)
	r.grantMany(0, 20)
	r.settle()
	r.cutPowerAtEachStep(func() { r.start() }, r.takeSnapshot, func() {
		r.wantNames("*.log")
		must(t, wal.Read(r.disk, func([]byte) {}))
	})
}
