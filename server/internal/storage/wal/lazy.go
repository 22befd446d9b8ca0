package wal

import (
	"encoding/binary"
	"errors"
	"math"
)

// A log without indexes can write several batches before one sync. A power cut may then leave any of them incomplete,
// also one before a whole one. So a batch that follows unsynced ones says in its index how far its segment was synced.
// Only an invalid batch before that offset is damage.
const followsUnsynced = 1 << 63

// syncedBefore returns how far the segment was on the disk when the batch at the offset was written.
func syncedBefore(offset int64, whole []byte) int64 {
	index := binary.LittleEndian.Uint64(whole[8:])
	if index&followsUnsynced == 0 {
		return offset
	}
	return min(offset, int64(index&^followsUnsynced))
}

// Write appends a batch, and doesn't wait for the disk. The batch outlasts the process, but not a loss of power.
func (l *Log) Write(data []byte) error {
	index := uint64(0)
	if l.synced < l.size {
		index = followsUnsynced | uint64(l.synced)
	}
	return l.put(index, data)
}

// Unsynced is how many bytes Write has appended that are not known to be on the disk.
func (l *Log) Unsynced() int64 { return l.size - l.synced }

// Sync is a sync of the batches that were written before BeginSync.
type Sync struct {
	file File
	end  int64
}

// BeginSync prepares a sync. Until EndSync, the log may only be written to, checked and given unused space.
func (l *Log) BeginSync() Sync { return Sync{l.file.file, l.size} }

// Wait returns when the batches are on the disk. Another goroutine may use the log meanwhile.
func (s Sync) Wait() error { return s.file.Sync() }

// EndSync follows a Wait that has succeeded.
func (l *Log) EndSync(s Sync) error {
	l.synced = s.end
	l.file.unsure = l.Unsynced() > 0
	return l.setMark(position{l.last().number, uint64(s.end)})
}

// SyncNow syncs all batches that Write has appended.
func (l *Log) SyncNow() error {
	if l.Unsynced() == 0 {
		return nil
	}
	s := l.BeginSync()
	err := s.Wait()
	if err != nil {
		return err
	}
	return l.EndSync(s)
}

// BeginFile has the next batch begin a segment.
func (l *Log) BeginFile() error {
	if l.size == 0 {
		return nil
	}
	err := l.SyncNow()
	if err != nil {
		return err
	}
	return l.beginSegment()
}

// RemoveOlderFiles gives up all segments but the last one.
func (l *Log) RemoveOlderFiles() error { return l.removeUpTo(math.MaxUint64) }

// Unused is how many bytes were written ahead.
func (l *Log) Unused() int64 { return l.last().unused }

// Reserve writes more space ahead. If the disk is too full for that, the log stays as it was.
func (l *Log) Reserve(bytes int64) error {
	s, file := l.last(), l.file.file
	if s.size == 0 {
		return nil // a log with nothing but unused space would not be empty
	}
	err := l.file.checkSize()
	if err != nil {
		return err
	}
	end := s.size + s.unused
	skip := end % int64(len(filler))
	if int64(len(l.filler)) < skip+bytes {
		l.filler = appendFiller(nil, 0, bytes+int64(len(filler)))
	}
	_, err = file.WriteAt(l.filler[skip:skip+bytes], end)
	if err == nil {
		s.unused += bytes
		return nil
	}
	cutErr := file.Truncate(end)
	if cutErr != nil {
		return errors.Join(err, cutErr)
	}
	return nil
}
