package tablefile

import (
	"log/slog"
	"runtime"
	"sync"
	"time"
)

// Writer runs a File with a goroutine that writes and flushes. Others can write beside it with WriteNow.
type Writer struct {
	*File
	files *dir

	kicked chan struct{}

	mu         sync.Mutex // held while a goroutine uses the File
	progressed func()     // the argument of Run; nil before and after Run
	timer      *time.Timer
	armedAt    time.Duration // when the timer fires
}

func newWriter(file *File, files *dir) *Writer {
	return &Writer{File: file, files: files, kicked: make(chan struct{}, 1)}
}

// Kick reports that the replication log has grown. It does not block.
func (w *Writer) Kick() {
	select {
	case w.kicked <- struct{}{}:
	default:
	}
}

// WriteNow is Kick for a caller that may wait for the disk. The caller writes the changes itself unless another
// write is under way. That is quicker than waking the goroutine of Run, which may also be waiting for a flush.
func (w *Writer) WriteNow() {
	if !w.mu.TryLock() {
		w.Kick()
		return
	}
	progressed := w.progressed
	if progressed == nil || !w.isUsable() {
		w.mu.Unlock()
		w.Kick()
		return
	}
	more := w.Write()
	if more || w.isFlushDue(w.cfg.Clock()) {
		w.Kick()
	}
	w.arm()
	w.mu.Unlock()
	progressed()
}

// Run works until quit is closed, and then closes the files. progressed is called when the State may have changed.
func (w *Writer) Run(quit <-chan struct{}, progressed func()) {
	w.mu.Lock()
	w.timer, w.progressed = time.AfterFunc(0, w.Kick), progressed
	w.mu.Unlock()
	var mark sync.WaitGroup
	mark.Go(func() { w.files.SyncMark(&w.markChanged, quit) })
	w.work(quit, progressed)
	mark.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.progressed = nil
	w.timer.Stop()
	err := w.Close()
	if err != nil {
		w.cfg.Logger.Error("the lock table can't be closed", slog.Any("error", err))
	}
	_ = w.files.CloseMark() // a mark that is too old is true too
	w.files.closeDirectory()
}

func (w *Writer) work(quit <-chan struct{}, progressed func()) {
	for {
		select {
		case <-quit:
			return
		case <-w.kicked:
		}
		for w.step(progressed) && !isClosed(quit) {
		}
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// step writes a batch, and flushes if that is due. It reports whether more may be due.
func (w *Writer) step(progressed func()) (more bool) {
	runtime.Gosched() // so that the batch has the requests that have arrived already
	w.mu.Lock()
	before := w.State(0)
	more = w.Write()
	flush, due := w.BeginFlush()
	w.arm()
	after := w.State(0)
	w.mu.Unlock()
	if after != before {
		progressed()
	}
	if !due {
		return more
	}
	err := flush.Wait()
	w.mu.Lock()
	w.EndFlush(flush, err)
	w.mu.Unlock()
	progressed()
	return true
}

// arm sets the timer for the next Write. It resets a running timer only to an earlier time, which is rare. If the timer
// fires too early, the next step finds nothing to do.
func (w *Writer) arm() {
	now, due := w.cfg.Clock(), w.Due()
	if due < w.armedAt || w.armedAt <= now {
		w.armedAt = due
		w.timer.Reset(due - now)
	}
}
