package tablefile

import (
	"fmt"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// newRigWithAbandonedRows has the files that 63cbf742 leaves when it is killed during some snapshots in a row. Each of them has a file,
// with changes between its rows and with unused space. The rig is not started.
func newRigWithAbandonedRows(t *testing.T, snapshots int) *rig {
	r := newRigAt(t, versions.GuardedTable-1)
	r.grantMany(0, 600)
	r.settle()
	must(t, r.disk.Remove(wal.SpareName))
	log, err := wal.Open(r.disk, 4<<10, func([]byte) {}, func() error { return nil })
	must(t, err)
	r.disk.Pinned = r.segments()[0]
	c := &r.file.composer
	for i := range snapshots {
		r.release(fmt.Sprint("key/", i))
		c.begin(r.boot, &c.note)
		c.beginSnapshot()
		c.addRows()
		c.stamp(c.buf, c.flags|inSnapshot, r.now)
		must(t, log.Compact(0, c.buf))

		r.grant(fmt.Sprint("after-the-rows/", i), time.Hour)
		c.begin(r.boot, nil)
		c.addChanges(r.log.Pos())
		c.stamp(c.buf, c.flags|inSnapshot, r.now)
		must(t, log.Append(0, c.buf))
	}
	r.disk.Pinned = ""
	return r
}

func TestAbandonedRowsLeaveRoomForASnapshot(t *testing.T) {
	for _, version := range []int{versions.GuardedTable - 1, versions.GuardedTable} {
		r := newRigWithAbandonedRows(t, 2)
		r.version, r.volume = version, r.taken()
		r.wantSameAfterCrash()
		r.takeSnapshot()
		r.wantFlushed()
		r.wantTwoFiles()
		r.wantRoom()
		r.wantSameAfterCrash()
	}
}

func TestPowerCutWhileAbandonedRowsAreRemoved(t *testing.T) {
	r := newRigWithAbandonedRows(t, 2)
	position := r.log.Position()
	reorder := func() { r.disk.Reorder = true }
	open := func() { _, _, _ = Open(r.config()) } // it fails with the disk
	r.cutPowerAtEachStep(reorder, open, func() {
		must(t, wal.Read(r.disk, func([]byte) {})) // as strict as 63cbf742
		saved := r.start()
		if saved.Position != position {
			t.Fatalf("the table is at %v, want %v", saved.Position, position)
		}
		for _, name := range r.segments()[1:] {
			if size := len(r.disk.Files()[name]); size > 1<<10 {
				t.Fatalf("%s still has %d bytes", name, size)
			}
		}
	})
}

func TestAbandonedRowsStayIfNoFileCanBeCreated(t *testing.T) {
	r := newRigWithAbandonedRows(t, 1)
	r.disk.NoNewFiles = true
	r.wantSameAfterCrash()
}
