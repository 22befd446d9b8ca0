package tablefile

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// renewOften fails unless each renewal is flushed, and the files stay within the volume.
func (r *rig) renewOften(times int) {
	r.t.Helper()
	for i := range times {
		r.renew("key/0")
		if i%8 == 0 {
			r.now += 10 * time.Millisecond
			r.settle()
			r.wantFlushed()
			r.wantRoom()
		}
	}
}

func (r *rig) wantRoom() {
	r.t.Helper()
	if r.volume > 0 && r.taken()+r.others > r.volume {
		r.t.Fatalf("the files take %d bytes, and only %d are left for them", r.taken(), r.volume-r.others)
	}
}

func TestNodeIsShortBeforeItsVolumeIsFull(t *testing.T) {
	for _, keyLen := range []int{4, 240} {
		r := newRig(t)
		r.volume = 256 << 10
		r.grant("key/0", time.Hour)
		var keys []string
		for !r.state().Short {
			keys = append(keys, fmt.Sprintf("%0*d", keyLen, len(keys)))
			r.grant(keys[len(keys)-1], time.Hour)
			r.settle()
			r.wantRoom()
		}
		if table := r.file.space.table; table < r.volume/4 {
			t.Errorf("a table of %d bytes is too much for a volume of %d", table, r.volume)
		}
		if problems := r.file.Problems(); len(problems) != 1 || !strings.Contains(problems[0], "the locks fill the volume") {
			t.Errorf("problems: %q", problems)
		}
		r.renewOften(8000)
		for _, key := range keys {
			r.release(key)
			r.settle()
			r.wantFlushed()
		}
		r.pass(time.Second)
		if r.state().Short {
			t.Error("the node is still short after the releases")
		}
		r.wantSameAfterCrash()
	}
}

func TestRenewalsGoOnWhenOthersFillTheVolume(t *testing.T) {
	r := newRig(t)
	r.volume = 64 << 20
	r.grantMany(0, 200)
	r.renewOften(100)
	r.others = r.volume - r.taken()
	r.pass(time.Second)
	if !r.state().Short || r.file.Filler() != "other files" {
		t.Errorf("%+v, filled by %s", r.state(), r.file.Filler())
	}
	r.renewOften(8000)
	r.wantSameAfterCrash()
}

// A standby may have a smaller volume than the active node.
func TestTableThatDoesNotFitIsStoredOnceItHasShrunk(t *testing.T) {
	r := newRig(t)
	r.volume = 64 << 10
	r.file.Follow(nil, false)
	r.grantMany(0, 3000)
	r.beginTerm(false)
	r.pass(5 * time.Second)
	if state := r.state(); !state.Failed || !state.Short {
		t.Errorf("%+v", state)
	}
	r.wantRoom()
	for i := range 2900 {
		r.release(fmt.Sprint("key/", i))
	}
	r.pass(2 * time.Second)
	r.wantFlushed()
	r.wantSameAfterCrash()
}

func TestRefusedRemovalIsRepeated(t *testing.T) {
	r := newRig(t)
	r.disk.Pinned = r.segments()[0]
	r.grantMany(0, 10)
	r.renewOften(8000)
	if got := r.segments(); len(got) < 3 {
		t.Fatalf("the files are %q", got)
	}
	r.disk.Pinned = ""
	r.pass(time.Second)
	if got := r.segments(); len(got) != 1 {
		t.Errorf("the files are %q", got)
	}
	r.wantSameAfterCrash()
}

func TestAnswersDoNotWaitForASnapshot(t *testing.T) {
	r := newRig(t)
	r.grantMany(0, 6000)
	r.settle()
	for r.file.composer.rows == nil {
		r.renew("key/0")
		r.step()
	}
	answers := 0
	for ; r.file.composer.rows != nil; answers++ {
		r.renew("key/0")
		r.file.Flush()
		r.step()
		r.wantFlushed()
	}
	if answers < 4 {
		t.Errorf("only %d answers left during the snapshot", answers)
	}
}

// A restarted node decides by that size whether it has room.
func TestSizeOfTheTableSurvivesARestart(t *testing.T) {
	r := newRig(t)
	r.grantMany(0, 3000)
	r.beginTerm(false) // so these are rows of a snapshot
	r.settle()
	r.grantMany(3000, 3100)
	r.settle()
	before := r.file.composer.sizes.bytesOf(3100, 0)
	r.start()
	if got := r.file.composer.sizes.bytesOf(3100, 0); got != before {
		t.Errorf("%d bytes after the restart, and %d before", got, before)
	}
}

// A start reads all changes since the last snapshot.
func TestChangesOfManyLocksTakeTwiceTheirTable(t *testing.T) {
	r := newRig(t)
	r.grantMany(0, 2000)
	r.pass(time.Second)
	space := &r.file.space
	var most int64
	for i := range 12_000 {
		r.renew("key/0")
		if i%50 == 0 {
			r.settle()
			most = max(most, space.used-space.table)
		}
	}
	if most < space.table*3/2 || most > space.table*5/2 {
		t.Errorf("the changes take up to %d bytes, beside a table of %d", most, space.table)
	}
}
