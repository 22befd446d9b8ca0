package sim

import (
	"errors"
	"time"

	"github.com/stile-lock/stile/server/internal/core/epochclock"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/storage/wal/waltest"
)

// disk has the epoch file of a node, and the files of its table in sync mode, or of its log in quorum mode.
type disk struct {
	s     *Sim
	epoch replication.Epoch
	saved epochclock.Saved // all of that file

	// Of the process that writes the file; see initClock.
	time    epochclock.Clock
	reading func() epochclock.Reading

	badUntil  Time // writes fail until then
	slowUntil Time // and are slow until then
	free      Time // when the writes before are through
	pending   []*diskWrite

	// In sync mode.
	directory               int  // counts the state directories that the node has lost
	writesHang, flushesHang Time // of the table, until then
	fullUntil               Time
	capacity                int64 // of the files until then
	isCrowded               bool  // until then, other programs also take the space that the files give back
	noFilesUntil            Time  // no file can be created until then
	shortage                shortage
	switches                int // counts the snapshots that have joined the table's log

	files                *waltest.Disk
	volume               volume
	epochHangs, logHangs Time // a write that begins earlier ends only then
	slowLog              Time // is added to each write of the log
	backup               *waltest.Disk
	backupID             uint64 // the identity in it
	damaged              bool   // the files have lost data, and the node has not caught up since
}

type diskWrite struct {
	epoch   replication.Epoch
	saved   epochclock.Saved
	landing bool // the content will be on the disk in the end
	over    bool
}

// attempt is how long the process waits for a write.
const attempt = time.Second

var errDisk = errors.New("input/output error")

// write puts an epoch into the file, and says how that went.
func (d *disk) write(e replication.Epoch, done func(error)) {
	s := d.s
	var took Time
	switch {
	case s.now < d.slowUntil:
		took = s.between(100*time.Millisecond, 1500*time.Millisecond)
	case s.chance(s.plan.slowWrites):
		took = s.between(20*time.Millisecond, 1300*time.Millisecond)
	default:
		took = s.between(200*time.Microsecond, 6*time.Millisecond)
	}
	end := max(s.now, d.free, d.epochHangs) + took
	d.free = end
	fails := s.now < d.badUntil || s.chance(s.plan.failedWrites)
	w := &diskWrite{epoch: e, saved: d.save(e), landing: !fails || s.chance(0.5)}
	d.pending = append(d.pending, w)
	s.at(end, func() {
		if w.over {
			return
		}
		d.land(w)
	})
	switch {
	case end-s.now > attempt && s.now >= d.epochHangs:
		s.count("disk: a write took too long")
		s.after(attempt, func() { done(errDisk) })
	case fails:
		s.count("disk: a write failed")
		s.at(end, func() { done(errDisk) })
	default:
		s.at(end, func() { done(nil) })
	}
}

func (d *disk) land(w *diskWrite) {
	w.over = true
	d.pending = d.pending[1:]
	if w.landing {
		d.epoch, d.saved = w.epoch, w.saved
	}
}

// crash decides what became of the writes under way.
func (d *disk) crash() {
	for len(d.pending) > 0 {
		w := d.pending[0]
		w.landing = w.landing && d.s.chance(0.5)
		d.land(w)
	}
	d.free = 0
}

// loseDisk empties it. From here on the clock is all that keeps the node above
// the epochs that it took, so it must have passed the time that the latest one stands for
// (priority-failover.md 4). That time may have come from the fast clock of a peer.
func (n *node) loseDisk() {
	n.disk.epoch, n.disk.saved, n.disk.files = replication.Epoch{}, epochclock.Saved{}, waltest.New()
	n.disk.directory++
	if behind := n.takenAt + time.Millisecond - n.s.plan.wall - n.s.now - n.clockOffset; behind > 0 {
		n.clockOffset += behind
	}
}
