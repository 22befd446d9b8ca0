package wal

import (
	"encoding/binary"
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
	file, spare File // nil: that file needs no sync
	end         int64
}

// BeginSync prepares a sync, which includes the spare file if withSpare is true. Until EndSync, the log and its spare
// file may only be written to, checked, resized and renamed by UseNewNames.
func (l *Log) BeginSync(withSpare bool) Sync {
	s := Sync{end: l.size}
	if l.Unsynced() > 0 {
		s.file = l.file.file
	}
	if withSpare {
		s.spare, l.spare.unsynced = l.spare.file, 0
	}
	return s
}

// Wait returns when the batches are on the disk. Another goroutine may use the log meanwhile.
func (s Sync) Wait() (err error) {
	if s.file != nil {
		err = s.file.Sync()
	}
	if err == nil && s.spare != nil {
		err = s.spare.Sync()
	}
	return err
}

// EndSync follows a Wait that has succeeded.
func (l *Log) EndSync(s Sync) error {
	if s.file == nil {
		return nil
	}
	l.synced = s.end
	l.file.unsure = l.Unsynced() > 0
	return l.setMark(position{l.last().number, uint64(s.end)})
}

// SyncNow syncs all batches that Write has appended.
func (l *Log) SyncNow() error {
	if l.Unsynced() == 0 {
		return nil
	}
	s := l.BeginSync(false)
	err := s.Wait()
	if err != nil {
		return err
	}
	return l.EndSync(s)
}

// Used is the length of the batches in the last file.
func (l *Log) Used() int64 { return l.size }

// Unused is how many bytes were written ahead.
func (l *Log) Unused() int64 { return l.last().unused }

// Reserve writes more space ahead. If the disk is too full for that, the log stays as it was.
func (l *Log) Reserve(bytes int64) error {
	if l.size == 0 {
		return nil // a log with nothing but unused space would not be empty
	}
	return l.extend(l.file.file, l.last(), bytes)
}

// CutUnused gives the space that was written ahead back to the volume.
func (l *Log) CutUnused() error { return l.file.cutUnused() }
