package node

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/internal/disk"
	"github.com/stile-lock/stile/server/internal/histogram"
	"github.com/stile-lock/stile/server/internal/versions"
	"github.com/stile-lock/stile/server/quorum"
	"github.com/stile-lock/stile/server/quorum/wal"
)

const (
	// The files and the free space are checked after checkEvery, and the free space also after each
	// measureEvery bytes: a burst can fill a small volume within a second.
	checkEvery   = time.Second
	measureEvery = 256 << 10

	// writeAhead is how much the log's last file grows at once. Only those writes wait for the file system's journal.
	writeAhead = 256 << 10

	// Above warnFill of what the disk is enough for, there is a problem.
	warnFill = 0.7
	// lowSpace is a problem on any volume that is more than half full: others may be filling it.
	lowSpace = 32 << 20

	// rememberLoss is how long lost files stay a problem, although they were written again.
	rememberLoss = time.Hour
)

// logWriter does the writes and reads of a quorum.Member, one after the other, and watches the log's files.
type logWriter struct {
	rt     *Runtime
	member *quorum.Member // only the loop calls it
	log    *wal.Log
	files  *logFiles
	writes chan func(*wal.Log) error
	reads  chan func(*wal.Log) error
	risen  chan struct{} // the cluster version has changed

	measuredAt int64 // the size of the log at that time

	// For any goroutine.
	size, free, volume atomic.Int64
	took               histogram.Shared
	repairing          atomic.Bool          // the member is about to write the log again
	loss               atomic.Pointer[loss] // the last one
}

type loss struct {
	at   time.Time
	what string
}

// run ends the process after a failed write: nobody knows what is on the disk then, and a second try
// may succeed without having written anything.
func (w *logWriter) run() {
	check := time.NewTicker(checkEvery)
	defer check.Stop()
	err := w.measure()
	for err == nil {
		select {
		case write := <-w.writes:
			err = w.write(write)
		case read := <-w.reads:
			w.read(read)
		case <-check.C:
			err = w.check()
		case <-w.risen:
			err = w.check()
		case <-w.rt.quit:
			if err := w.log.Close(); err != nil {
				w.rt.log.Error("the log can't be closed", slog.Any("error", err))
			}
			return
		}
	}
	w.rt.fail("the log can't be written: " + err.Error() + "; check the disk of the state directory, and its free space")
	_ = w.log.Close() // the first error counts
}

func (w *logWriter) write(write func(*wal.Log) error) error {
	began := time.Now()
	if err := write(w.log); err != nil {
		return err
	}
	w.took.Observe(time.Since(began))
	runtime.Gosched() // so that the next write has the requests that have arrived already
	w.rt.post(func(now time.Duration) { w.member.Written(now) })
	if grown := w.log.Size() - w.measuredAt; grown < 0 || grown >= measureEvery {
		return w.measure()
	}
	return nil
}

func (w *logWriter) read(read func(*wal.Log) error) {
	var damaged *wal.CorruptError
	if errors.As(read(w.log), &damaged) && !w.repairing.Load() && !w.log.Lost() {
		w.repair(damaged)
	}
	w.rt.post(func(now time.Duration) { w.member.ReadEnded(now) })
}

// check notices lost files, and brings whole ones to the form that the cluster version allows.
func (w *logWriter) check() error {
	if err := w.files.closeMark(); err != nil {
		return err
	}
	var damaged *wal.CorruptError
	switch err := w.log.Check(); {
	case w.repairing.Load() || w.log.Lost():
	case errors.As(err, &damaged):
		w.repair(damaged)
	case err != nil:
		return err
	default:
		if err := w.upgrade(); err != nil {
			return err
		}
	}
	return w.measure()
}

// repair has the member write the log again.
func (w *logWriter) repair(damaged *wal.CorruptError) {
	what := w.files.path(damaged.File) + ": " + damaged.Reason
	w.rt.log.Error("a file of the log was removed or cut", slog.String("file", what), slog.String("hint", keepAway))
	w.repairing.Store(true)
	w.rt.post(func(now time.Duration) { w.member.FilesLost(now) })
	w.loss.Store(&loss{time.Now(), what})
}

// upgrade is for a log whose files are whole.
func (w *logWriter) upgrade() error {
	version := w.rt.node.version.Load()
	if version >= versions.Agreed && !w.files.moved() {
		if err := w.log.Reopen(w.files.move); err != nil {
			return err
		}
		w.rt.log.Info("moved the log", slog.String("dir", w.files.dir))
	}
	if version >= versions.LogOnDisk && !w.log.WritesAhead() {
		return w.log.WriteAhead(writeAhead)
	}
	return nil
}

const keepAway = "these files are the locks: keep clean-up jobs away from the state directory"

// measure tells the member how much room the log has, and refuses new locks if that is too little.
func (w *logWriter) measure() error {
	free, volume, err := disk.Space(w.files.dir)
	if err != nil {
		return nil // the directory was removed, which check notices
	}
	size := w.log.Size()
	w.measuredAt = size
	w.size.Store(size)
	w.free.Store(free)
	w.volume.Store(volume)
	w.rt.post(func(now time.Duration) {
		w.member.SetSpace(now, int(min(size, math.MaxInt/2)), int(min(free, math.MaxInt/2)))
		w.rt.node.admit.SetDiskFull(w.member.ShortOfSpace(), fillerOf(size, free, volume))
	})
	return nil
}

// fillerOf names what has taken most of a volume.
func fillerOf(log, free, volume int64) string {
	if others := volume - log - free; others > log+free {
		return "other files"
	}
	return "the locks and their log"
}

// syncMark bounds how far the mark is behind after a loss of power. Beside the writes it does not delay them.
func (w *logWriter) syncMark() {
	tick := time.NewTicker(checkEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			_ = syncFile(filepath.Join(w.files.state, wal.MarkName)) // an older mark is true too, and writes notice a failing disk
		case <-w.rt.quit:
			return
		}
	}
}

// problems returns those of the disk. Only the loop calls it.
func (w *logWriter) problems() (all []string) {
	repairing := w.repairing.Load()
	if l := w.loss.Load(); l != nil && (repairing || time.Since(l.at) < rememberLoss) {
		repair := "has written it again"
		if repairing {
			repair = "is writing it again, so don't stop it now"
		}
		all = append(all, fmt.Sprintf("at %s a file of the log was lost (%s), and this node %s; %s", l.at.UTC().Format(time.RFC3339), l.what, repair, keepAway))
	}
	size, free, volume := w.size.Load(), w.free.Load(), w.volume.Load()
	space := fmt.Sprintf("%d MiB are free for the log in %s, which has %d MiB; %s fill the volume of %d MiB",
		free>>20, w.files.state, size>>20, fillerOf(size, free, volume), volume>>20)
	switch {
	case w.rt.node.admit.DiskFull.Load():
		all = append(all, "the disk is too full for new locks, so this node refuses them when it is active: "+space+"; enlarge the volume, remove other files, or release locks")
	case w.member.Fill() > warnFill || free < min(lowSpace, volume/2):
		all = append(all, "the disk is filling up: "+space+"; enlarge the volume before new locks are refused")
	}
	return all
}

// LogStatus is the state of the disk in quorum mode.
type LogStatus struct {
	Bytes, Free int64
	Writes      histogram.Counts // how long each took, with its sync
}

// LogStatus returns nil in other modes.
func (rt *Runtime) LogStatus() *LogStatus {
	w := rt.writer
	if w == nil {
		return nil
	}
	s := &LogStatus{Bytes: w.size.Load(), Free: w.free.Load()}
	w.took.AddTo(&s.Writes)
	return s
}
