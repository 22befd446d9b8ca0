package tablefile

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/storage/wal"
)

func (r *rig) takeSnapshot() {
	r.beginTerm(false)
	r.settle()
}

// beginSnapshot renews a lock until the spare file has the first rows of a snapshot.
func (r *rig) beginSnapshot() {
	r.t.Helper()
	for range 100_000 {
		if r.file.composer.rows != nil {
			return
		}
		r.renew("key/0")
		r.step()
	}
	r.t.Fatal("no snapshot begins")
}

func (r *rig) wantTwoFiles() {
	r.t.Helper()
	if len(r.segments()) != 1 || r.disk.Files()[wal.SpareName] == nil {
		r.t.Fatalf("the files are %q, and the spare file has %d bytes", r.segments(), r.file.wal.Spare().Size())
	}
}

func TestInterruptedSnapshotsTakeNoSpace(t *testing.T) {
	r := newRig(t)
	r.grantMany(0, 2500)
	r.settle()
	r.pass(time.Second)
	r.volume = 3 * r.file.space.table
	r.takeSnapshot()
	r.pass(time.Second)
	for i := range 10 {
		r.beginSnapshot()
		if i%2 == 0 {
			r.wantSameAfterCrash()
		}
		r.beginTerm(true)
		r.file.Write()
		r.wantRoom()
	}
	r.renewOften(2000)
	r.wantSameAfterCrash()
}

func TestRenewalsGoOnWhileOthersTakeWhatIsFreed(t *testing.T) {
	r := newRig(t)
	r.volume = 64 << 20
	r.grantMany(0, 200)
	r.renewOften(1000)
	r.isCrowded = true
	r.pass(time.Second)
	for range 4 {
		r.renewOften(2000)
		if !r.state().Short {
			t.Fatal("the node takes new locks")
		}
		must(t, r.file.Close())
		r.wantSameAfterCrash()
		r.beginTerm(true)
	}
}

// The two files may have changed places only in part when the power fails.
func TestPowerCutDuringASnapshotKeepsBothFiles(t *testing.T) {
	r := newRig(t)
	r.grantMany(0, 20)
	r.pass(time.Second)
	r.cutPowerAtEachStep(func() { r.start() }, r.takeSnapshot, func() {
		r.disk.NoNewFiles = true
		r.start()
		r.takeSnapshot()
		r.wantFlushed()
		r.wantTwoFiles()
	})
}

func TestSnapshotsNeedNoNewFile(t *testing.T) {
	r := newRig(t)
	r.grantMany(0, 10)
	r.disk.NoNewFiles = true
	first := r.segments()[0]
	r.renewOften(8000)
	r.wantTwoFiles()
	if r.segments()[0] == first || r.state().Short {
		t.Errorf("the files are %q: %q", r.segments(), r.file.Problems())
	}
	r.wantSameAfterCrash()
}

func TestNodeWithoutASpareFileRefusesNewLocksAndGoesOn(t *testing.T) {
	r := newRig(t)
	r.grantMany(0, 2500)
	r.beginSnapshot()
	r.disk.NoNewFiles = true
	must(t, r.disk.Remove(wal.SpareName))
	r.now += time.Second
	r.renewOften(100)
	if problems := fmt.Sprint(r.file.Problems()); !r.state().Short || !strings.Contains(problems, "no file can be created") {
		t.Errorf("%+v: %s", r.state(), problems)
	}
	r.disk.NoNewFiles = false
	r.pass(time.Second)
	if r.state().Short || len(r.file.Problems()) > 0 {
		t.Errorf("%+v: %q", r.state(), r.file.Problems())
	}
	r.wantSameAfterCrash()
}

// An abandoned snapshot was for the same file of the log, so its batches have valid checksums there.
func TestBatchesOfAnAbandonedSnapshotDoNotComeBack(t *testing.T) {
	for _, crashes := range []bool{false, true} {
		r := newRig(t)
		r.grantMany(0, 4000)
		r.beginTerm(false)
		r.file.Write()
		r.file.Write()
		r.file.Write()
		if r.file.composer.rows == nil {
			t.Fatal("no snapshot is under way")
		}
		if crashes {
			r.start()
		}
		r.clearTable()
		r.takeSnapshot()
		data := r.disk.Files()[r.segments()[0]]
		if strings.Contains(string(data), "key/") {
			t.Error("the file has rows of the abandoned snapshot")
		}
		r.wantSameAfterCrash()
	}
}

func TestRefusedSwitchDelaysNoAnswer(t *testing.T) {
	r := newRig(t)
	r.grantMany(0, 10)
	first := r.segments()[0]
	r.disk.Pinned = wal.SpareName
	r.renewOften(4000)
	r.disk.Pinned = ""
	r.pass(time.Second)
	if r.segments()[0] == first {
		t.Error("no snapshot has followed")
	}
	r.wantSameAfterCrash()
}

func TestStopBelowTheVersionGivesTheSpaceOfTheSpareFileBack(t *testing.T) {
	r := newRigAt(t, versions.GuardedTable-1)
	r.grantMany(0, 20)
	r.settle()
	r.wantTwoFiles()
	must(t, r.file.Close())
	spare, hasInode := r.disk.Files()[wal.SpareName]
	if len(spare) > 0 || !hasInode {
		t.Errorf("the spare file has %d bytes, and exists: %t", len(spare), hasInode)
	}
	r.wantSameAfterCrash()
}

// 63cbf742 reserves the space for its next snapshot in the log's file, and leaves it there when it is killed.
func TestNewSpareFileGetsTheUnusedSpaceOfTheLog(t *testing.T) {
	r := newRigAt(t, versions.GuardedTable-1)
	r.grantMany(0, 600)
	r.takeSnapshot()
	must(t, r.file.wal.Reserve(r.file.share()))
	must(t, r.disk.Remove(wal.SpareName))
	r.version, r.volume = versions.GuardedTable, r.taken()
	r.cutPowerAtEachStep(func() { r.start() }, r.takeSnapshot, func() {
		r.start()
		r.takeSnapshot()
		r.wantFlushed()
		r.wantRoom()
	})
}
