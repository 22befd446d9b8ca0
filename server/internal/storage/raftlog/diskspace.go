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
	// lowSpace is a problem on any volume that is more than half full: others may be filling it.
	lowSpace = 32 << 20
)

var errNotReported = errors.New("the file system does not report it")

// Space has the sizes in bytes of the log, of the free space, and of their volume.
type Space struct {
	Log, Free, Volume int64

	// Taken is how much of the volume the log takes. It is Log, plus what the file system has preallocated for the
	// files, plus the removed files that are not free yet.
	Taken int64
}

// Reported is false if the file system does not tell its free space. Only Log is known then.
func (s Space) Reported() bool { return s.Volume > 0 }

// Filler names what has taken most of the volume.
func (s Space) Filler() string {
	others := s.Volume - s.Taken - s.Free
	if others > s.Taken+s.Free {
		return "other files"
	}
	return "the locks and their log"
}

func (s Space) problems(stateDir string, full bool, fill float64) []string {
	sizes := fmt.Sprintf("%d MiB are free for the log in %s, which has %d MiB; %s fill the volume of %d MiB",
		s.Free>>20, stateDir, s.Log>>20, s.Filler(), s.Volume>>20)
	switch {
	case full:
		return []string{"the disk is too full for new locks, which are refused unless a majority of the nodes has space: " + sizes +
			"; enlarge the volume, remove other files, or release locks"}
	case fill > warnFill || s.Free < min(lowSpace, s.Volume/2):
		return []string{"the disk is filling up: " + sizes + "; enlarge the volume before new locks are refused"}
	}
	return nil
}

// spaceWatch has the last measurement. Any goroutine may get it.
type spaceWatch struct {
	last     atomic.Pointer[Space]
	ofVolume func(dir string) (free, size int64, err error) // disk.Space, except in tests
	began    time.Time
	removed  wal.RemovedFiles
}

func (s *spaceWatch) get() Space {
	last := s.last.Load()
	if last == nil {
		return Space{}
	}
	return *last
}

// isOutdated reports whether the log has shrunk since the last measurement, or grown much.
func (s *spaceWatch) isOutdated(logSize int64) bool {
	grown := logSize - s.get().Log
	return grown < 0 || grown >= measureEvery
}

// Space returns the last measurement.
func (w *Writer) Space() Space { return w.space.get() }

func (w *Writer) measure() {
	free, volume, err := w.space.ofVolume(w.files.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return // the directory was removed, which check notices
	}
	space := Space{Log: w.wal.Size(), Free: free, Volume: volume}
	inFiles := space.Log + w.files.preallocated()
	space.Taken = inFiles + w.space.removed.Measure(time.Since(w.space.began), inFiles, free)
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
