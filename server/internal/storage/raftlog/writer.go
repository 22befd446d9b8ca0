package raftlog

import (
	"cmp"
	"errors"
	"iter"
	"log/slog"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/internal/core/histogram"
	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/system/access"
	"github.com/stile-lock/stile/server/internal/system/disk"
)

// checkEvery is how often the files and the free space are checked.
const checkEvery = time.Second

// An Observer learns from the goroutine of a [Writer] what has happened on the disk.
type Observer interface {
	// Written follows each Append, Compact and Rewrite, when all is synced.
	Written()
	// ReadEnded follows each Read.
	ReadEnded()
	// FilesLost asks for a Rewrite.
	FilesLost()
	// Measured tells how much disk space the log has.
	Measured(wal.Space)
	// Failed asks for the end of the process. The writer does nothing more.
	Failed(reason string)
}

// Writer does the writes and reads of a log, one after the other, and watches its files. Its methods only queue the
// work, and any goroutine may call them. They don't block if each write and each read is asked for after the Observer
// has learnt of the one before.
type Writer struct {
	wal      *wal.Log
	files    *files
	observer Observer
	logger   *slog.Logger

	writes, reads chan func() error

	took   histogram.Shared
	space  spaceWatch
	repair repair

	markChanged atomic.Bool // since its last sync
	refusal     wal.RefusalWarning
}

// NewWriter returns the writer of the log, which does nothing before Run.
func (l *Log) NewWriter(observer Observer, logger *slog.Logger) *Writer {
	w := &Writer{
		wal: l.wal, files: l.files, observer: observer, logger: logger,
		writes: make(chan func() error, 1), reads: make(chan func() error, 1),
	}
	w.space.ofVolume, w.space.began = disk.Space, time.Now()
	return w
}

// Append appends a batch whose last entry has the index.
func (w *Writer) Append(index uint64, batch []byte) {
	w.writes <- func() error { return w.wal.Append(index, batch) }
}

// Compact begins a new file with the head, and removes the files that have only entries up to the index.
func (w *Writer) Compact(index uint64, head []byte) {
	w.writes <- func() error { return w.wal.Compact(index, head) }
}

// Rewrite replaces the whole log.
func (w *Writer) Rewrite(batches iter.Seq2[uint64, []byte]) {
	w.writes <- func() error {
		defer w.repair.end()
		return w.wal.Replace(batches)
	}
}

// Read passes the batches from the index on to take, until that returns false.
func (w *Writer) Read(index uint64, take func([]byte) bool) {
	w.reads <- func() error { return w.wal.From(index, take) }
}

// Run works until quit is closed, and then closes the log. It gives up after a failed write: nobody knows what is on
// the disk then, and a second try may succeed without having written anything.
func (w *Writer) Run(quit <-chan struct{}) {
	go w.files.SyncMark(&w.markChanged, quit)
	check := time.NewTicker(checkEvery)
	defer check.Stop()
	w.measure()
	var err error
	for err == nil {
		select {
		case write := <-w.writes:
			err = w.write(write)
		case read := <-w.reads:
			w.noticeLoss(read())
			w.observer.ReadEnded()
		case <-check.C:
			err = w.check()
		case <-quit:
			err = w.wal.Close()
			if err != nil {
				w.logger.Error("the log can't be closed", slog.Any("error", err))
			}
			return
		}
	}
	remedy := cmp.Or(access.StateDirAdvice(err, w.files.stateDir), "check the disk of that file, and its free space")
	w.observer.Failed("the log can't be written: " + err.Error() + "; " + remedy)
	_ = w.wal.Close() // the first error counts
}

func (w *Writer) write(write func() error) error {
	began := time.Now()
	err := write()
	if err != nil {
		return err
	}
	w.markChanged.Store(true)
	w.took.Observe(time.Since(began))
	runtime.Gosched() // so that the next write has the requests that have arrived already
	w.observer.Written()
	if w.space.isOutdated(w.wal.Size()) {
		w.measure()
	}
	return nil
}

// check removes obsolete files, notices lost files, and measures the free space.
func (w *Writer) check() error {
	err := errors.Join(w.files.CloseMark(), w.wal.RemoveObsolete())
	w.refusal.Update(w.wal, w.logger, "an old file of the log can't be removed")
	if err != nil {
		return err
	}
	err = w.wal.Check()
	if w.awaitsRewrite() || w.noticeLoss(err) {
		err = nil
	}
	if err == nil {
		w.measure()
	}
	return err
}

// Status is what the metrics show of a log.
type Status struct {
	Bytes, Free int64            // Free is -1 if it is unknown
	Writes      histogram.Counts // how long each took, with its sync
}

// Status returns the sizes of the last measurement, and the times of all writes.
func (w *Writer) Status() *Status {
	space := w.space.get()
	s := &Status{Bytes: space.Log, Free: space.Free}
	if !space.Reported() {
		s.Free = -1
	}
	w.took.AddTo(&s.Writes)
	return s
}

// Problems returns what operators should know of the disk. full says that the disk has no room for new
// locks, and fill how much the log has of what the disk is enough for.
func (w *Writer) Problems(full bool, fill float64) []string {
	return append(w.repair.problems(), spaceProblems(w.space.get(), w.files.dir, full, fill)...)
}
