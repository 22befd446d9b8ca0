package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
)

// ErrRefused says that the system has not removed or renamed a file. On Windows, a virus scanner or a backup program causes that
// for as long as it has the file open.
var ErrRefused = errors.New("the system has refused it")

// Refused wraps the error of a removal or a renaming that has changed nothing.
func Refused(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrRefused, err)
}

// removeUpTo gives up the oldest segments as long as all their batches have an index up to the given one.
func (l *Log) removeUpTo(index uint64) error {
	for len(l.segments) > 1 && l.segments[0].high <= index {
		l.obsolete = append(l.obsolete, l.segments[0])
		l.segments = l.segments[1:]
	}
	return l.RemoveObsolete()
}

// RemoveObsolete removes the files that the log has given up. A refusal is no error: that file and the later ones
// stay until the next call. Until then only Size counts them, but an Open would read them.
func (l *Log) RemoveObsolete() error {
	l.refusal = nil
	for len(l.obsolete) > 0 {
		err := l.fs.Remove(l.obsolete[0].name())
		if errors.Is(err, ErrRefused) {
			l.refusal = err
			return nil
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		l.obsolete = l.obsolete[1:]
		// A later file must not be gone while an earlier one is still there.
		err = l.fs.Sync()
		if err != nil {
			return err
		}
	}
	return nil
}

// RefusalWarning logs that an obsolete file can't be removed. It logs that again only after all such files were gone.
type RefusalWarning struct{ logged bool }

// Update follows a call of RemoveObsolete, which the owner of the log repeats every second.
func (w *RefusalWarning) Update(l *Log, logger *slog.Logger, text string) {
	if l.refusal != nil && !w.logged {
		logger.Warn(text, slog.Any("error", l.refusal),
			slog.String("hint", "the node tries again every second; keep virus scanners and backup programs away from the state directory"))
	}
	w.logged = l.refusal != nil
}
