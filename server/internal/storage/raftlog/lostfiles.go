package raftlog

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// rememberLoss is how long lost files stay a problem, although they were written again.
const rememberLoss = time.Hour

const keepAway = "these files are the locks: keep clean-up jobs away from the state directory"

// repair is the state of the last loss of a file. Any goroutine may use it.
type repair struct {
	underWay atomic.Bool // the member is about to write the log again
	loss     atomic.Pointer[loss]
}

type loss struct {
	at   time.Time
	what string
}

func (r *repair) begin(what string) {
	r.underWay.Store(true)
	r.loss.Store(&loss{time.Now(), what})
}

func (r *repair) end() { r.underWay.Store(false) }

func (r *repair) problems() []string {
	underWay := r.underWay.Load()
	last := r.loss.Load()
	var state string
	switch {
	case last == nil:
		return nil
	case underWay:
		state = "is writing it again, so don't stop it now"
	case time.Since(last.at) < rememberLoss:
		state = "has written it again"
	default:
		return nil
	}
	return []string{fmt.Sprintf("at %s a file of the log was lost (%s), and this node %s; %s",
		last.at.UTC().Format(time.RFC3339), last.what, state, keepAway)}
}

// awaitsRewrite reports whether the files are known to be incomplete, so that a further loss changes nothing.
func (w *Writer) awaitsRewrite() bool { return w.repair.underWay.Load() || w.wal.Lost() }

// noticeLoss has the log written again if the error tells of a new loss, and reports that.
func (w *Writer) noticeLoss(err error) bool {
	var damaged *wal.CorruptError
	if !errors.As(err, &damaged) || w.awaitsRewrite() {
		return false
	}
	what := w.files.path(damaged.File) + ": " + damaged.Reason
	w.logger.Error("a file of the log was removed or cut", slog.String("file", what), slog.String("hint", keepAway))
	w.repair.begin(what)
	w.observer.FilesLost()
	return true
}
