package tablefile

import (
	"errors"
	"log/slog"

	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// 63cbf742 begins a new file of the log for each snapshot. If the snapshot is interrupted, its rows stay in that file, between
// changes that were confirmed. The rows take the space that the next snapshot needs, so a start removes them.

// openWithoutAbandonedRows is openLog for a start.
func openWithoutAbandonedRows(cfg *Config) (*wal.Log, *loader, error) {
	l := new(loader)
	log, err := openLog(cfg.FS, l)
	if err != nil || l.snapshot == nil {
		return log, l, err
	}
	err = log.Rewrite(l.whole().endOfSnapshot, withoutSnapshot)
	if err != nil {
		// The files have the whole table all the same, and the volume may have space for the rows.
		err = errors.Join(err, removeSpare(cfg.FS))
		cfg.Logger.Warn("the rows of an interrupted snapshot can't be removed: they take disk space until the next snapshot", slog.Any("error", err))
	}
	l = new(loader)
	log, err = openLog(cfg.FS, l)
	return log, l, err
}

// withoutSnapshot returns a batch as it would be if no snapshot had been under way.
func withoutSnapshot(data []byte) []byte {
	b, err := decodeBatch(data)
	if err != nil {
		return data // the loader reports it
	}
	kept := appendLogPart(nil, data, len(data)-len(b.sections), b.flags)
	b.flags &^= ofSnapshot
	b.put(kept)
	return kept
}
