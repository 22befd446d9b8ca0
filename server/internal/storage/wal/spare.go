package wal

import (
	"errors"
	"io/fs"
	"math"
)

// SpareName is the name of the spare file in an FS.
const SpareName = "spare"

// Spare is the file in which the next segment is prepared. It is no part of the log before [Log.Switch], so a crash or an
// abandoned attempt leaves nothing that a reader could see.
//
// The file may have stale batches. Those of an abandoned attempt even have valid checksums, because that attempt was for the same
// segment. So Switch refuses the file until Wipe has overwritten all that was there before the present attempt.
type Spare struct {
	log  *Log
	file File

	next     segment // the batches of the present attempt, and the rest of the file as unused space
	staleTo  int64   // from here on, the file has nothing but unused space
	unsynced int64
}

// Spare returns the spare file, or nil if the log has none now.
func (l *Log) Spare() *Spare { return l.spare }

// OpenSpare opens or creates the spare file. The log must have none.
func (l *Log) OpenSpare() error {
	size, err := l.fs.Size(SpareName)
	if err == nil {
		err = l.fs.DropCache(SpareName) // a sync of that file may have failed
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	file, err := l.fs.Open(SpareName, size)
	if err != nil {
		return err
	}
	l.spare = &Spare{log: l, file: file, next: segment{unused: size}, staleTo: size}
	return nil
}

// CloseSpare closes the spare file, if the log has one. No sync may be under way.
func (l *Log) CloseSpare() {
	if l.spare != nil {
		_ = l.spare.file.Close() // its content counts for nothing
		l.spare = nil
	}
}

// Size is the length of the file. It is 0 for a nil Spare.
func (s *Spare) Size() int64 {
	if s == nil {
		return 0
	}
	return s.next.size + s.next.unused
}

// Unused is how many bytes follow the batches.
func (s *Spare) Unused() int64 { return s.next.unused }

// Unsynced is how many bytes were written since the last sync began. It is 0 for a nil Spare.
func (s *Spare) Unsynced() int64 {
	if s == nil {
		return 0
	}
	return s.unsynced
}

// IsIntact is false if somebody has removed or cut the file.
func (s *Spare) IsIntact() bool {
	size, err := s.log.fs.Size(SpareName)
	return err == nil && s.next.checkSize(size) == nil
}

// IsWiped reports whether only unused space follows the batches.
func (s *Spare) IsWiped() bool { return s.staleTo <= s.next.size }

// Wipe turns the last stale bytes into unused space.
func (s *Spare) Wipe(bytes int64) error {
	from := max(s.next.size, s.staleTo-bytes)
	err := s.log.writeFiller(s.file, from, s.staleTo-from)
	if err != nil {
		return err
	}
	s.unsynced += s.staleTo - from
	s.staleTo = from
	return nil
}

// Reserve adds unused space. If the disk is too full for that, the file stays as it was.
func (s *Spare) Reserve(bytes int64) error {
	before := s.Size()
	err := s.log.extend(s.file, &s.next, bytes)
	s.unsynced += s.Size() - before
	return err
}

// Shrink gives a part of the unused space back to the volume.
func (s *Spare) Shrink(bytes int64) error {
	err := s.next.noteSizeOf(s.file)
	if err != nil {
		return err
	}
	s.next.unused -= bytes
	s.staleTo = min(s.staleTo, s.Size())
	return s.file.Truncate(s.Size())
}

// Rewind abandons the batches, and begins an attempt at the segment that follows the log's last one.
func (s *Spare) Rewind() {
	s.staleTo = max(s.staleTo, s.next.size)
	s.next = segment{number: s.log.last().number + 1, unused: s.Size(), damage: s.next.damage}
}

// Write appends a batch. Before a Switch, the file must have [SpaceFor] it.
func (s *Spare) Write(data []byte) error {
	whole, err := s.log.frame(&s.next, 0, data) // Switch syncs all batches, so none follows an unsynced one
	if err != nil {
		return err
	}
	_, err = s.file.WriteAt(whole, s.next.size)
	if err != nil {
		return err
	}
	length := int64(len(whole))
	s.next.size += length
	s.next.unused -= length
	s.unsynced += length
	return nil
}

// SpaceFor is how much unused space a file needs to take a batch without growing.
func SpaceFor(data []byte) int64 { return int64(headerLen + len(data) + len(filler)) }

var errNotReady = errors.New("the spare file can't become the next file of the log")

// Switch makes the spare file the last segment. Its batches are on the disk then. The caller goes on with RetireOlderFiles.
// After ErrRefused, the log can be used as before. No sync may be under way.
func (l *Log) Switch() error {
	s, previous := l.spare, l.last()
	follows := s.next.number > previous.number && s.next.size > 0
	if !follows || !s.IsWiped() || !s.IsIntact() {
		return errNotReady
	}
	// A crash before RetireOlderFiles leaves both files in the log, so the previous one must have no incomplete batch.
	err := errors.Join(l.SyncNow(), s.file.Sync())
	if err == nil && !l.mayEndUnused(previous) {
		err = l.file.cutUnused()
	}
	if err != nil {
		return err
	}
	next := s.next
	next.hasNewName = previous.hasNewName
	err = l.renamer.Rename(SpareName, next.name())
	if err != nil {
		return err
	}
	l.previous, l.spare = l.file.file, nil
	l.file, l.segments = &aheadFile{file: s.file, segment: &next}, append(l.segments, &next)
	l.size, l.synced = next.size, next.size
	err = l.fs.Sync()
	if err != nil {
		return err
	}
	return l.setMark(l.end())
}

// mayEndUnused reports whether a segment may keep its unused space when another one follows it. A release that knows only
// the old names takes that for damage.
func (l *Log) mayEndUnused(s *segment) bool { return l.renamer != nil && s.hasNewName }

// RetireOlderFiles gives up all segments but the last one. If Switch has just used up the spare file, the previous segment
// becomes that file, with its space and its descriptor. So the log needs nothing that another program could take.
func (l *Log) RetireOlderFiles() error {
	file := l.previous
	l.previous = nil
	reused, err := l.renameOldestToSpare()
	if err == nil && reused != nil && file != nil && len(l.segments) == 1 {
		l.spare = &Spare{log: l, file: file, next: segment{unused: reused.size + reused.unused}, staleTo: reused.size}
		return nil
	}
	if file != nil {
		_ = file.Close() // Switch has synced it
	}
	if err != nil {
		return err
	}
	return l.removeUpTo(math.MaxUint64)
}

// renameOldestToSpare takes the oldest of several segments out of the log. It returns nil if that file can't be reused.
func (l *Log) renameOldestToSpare() (*segment, error) {
	// While an obsolete file is there, the later ones must stay too.
	if len(l.segments) == 1 || len(l.obsolete) > 0 || l.spare != nil {
		return nil, nil
	}
	oldest := l.segments[0]
	err := l.renamer.Rename(oldest.name(), SpareName)
	if errors.Is(err, ErrRefused) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	l.segments = l.segments[1:]
	return oldest, l.fs.Sync() // or a power cut could bring the segment back after it was overwritten
}
