package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/internal/storage/wal"
)

const (
	// The free space is also measured after each measureEvery bytes: a burst can fill a small volume within a second.
	measureEvery = 256 << 10

	// Above warnFill of what the disk is enough for, there is a problem.
	warnFill = 0.7

	// ownContent is what the messages call the log when it fills its volume.
	ownContent = "the locks and their log"
)

var errNotReported = errors.New("the file system does not report it")

func spaceProblems(s wal.Space, dir string, full bool, fill float64) []string {
	sizes := fmt.Sprintf("%d MiB are free for the log in %s, which has %d MiB; %s fill the volume of %d MiB",
		s.Free>>20, dir, s.Log>>20, s.Filler(ownContent), s.Volume>>20)
	switch {
	case full:
		return []string{wal.TooFull("a majority of the nodes", sizes)}
	case fill > warnFill || s.IsLow(s.Free):
		return []string{wal.FillingUp(sizes)}
	}
	return nil
}

// spaceWatch has the last measurement. Any goroutine may get it.
type spaceWatch struct {
	last     atomic.Pointer[wal.Space]
	ofVolume func(dir string) (free, size int64, err error) // disk.Space, except in tests
	began    time.Time
	removed  wal.RemovedFiles
}

func (s *spaceWatch) get() wal.Space {
	last := s.last.Load()
	if last == nil {
		return wal.Space{}
	}
	return *last
}

// isOutdated reports whether the log has shrunk since the last measurement, or grown much.
func (s *spaceWatch) isOutdated(logSize int64) bool {
	grown := logSize - s.get().Log
	return grown < 0 || grown >= measureEvery
}

// Filler names what has taken most of the volume.
func (w *Writer) Filler() string { return w.space.get().Filler(ownContent) }

func (w *Writer) measure() {
	free, volume, err := w.space.ofVolume(w.files.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return // the directory was removed, which check notices
	}
	space := wal.Space{Log: w.wal.Size(), Preallocated: w.files.preallocated(), Free: free, Volume: volume}
	space.Removed = w.space.removed.Measure(time.Since(w.space.began), space.Log+space.Preallocated, free)
	before := w.space.last.Swap(&space)
	if !space.Reported() && (before == nil || before.Reported()) {
		w.warnOfUnknownSpace(err)
	}
	w.observer.Measured(space)
}

// warnOfUnknownSpace takes the error of the measurement, if there was one.
func (w *Writer) warnOfUnknownSpace(err error) {
	w.logger.Warn("the free space for the log is unknown", slog.String("dir", w.files.dir),
		slog.Any("error", cmp.Or(err, errNotReported)),
		slog.String("hint", "this node never counts as short of space, and exits if its volume fills up: watch that volume, or set --max-held"))
}
