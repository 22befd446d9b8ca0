package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"iter"
	"math"
)

// A log that has lost its end looks like one whose last write was torn, or like a shorter one. So a
// small file of its own, the mark, says how far the log was on the disk at least:
//
//	segment (8 bytes) | offset (8) | CRC-32C (4)
//
// It is overwritten after each sync of the log and before Append returns, so it is exact when the
// process ends. It is not synced each time: after a loss of power it may be as old as its last sync.

// MarkName is the name of the mark in an FS.
const MarkName = "last-write"

// position is an offset in a segment.
type position struct {
	segment uint64
	offset  uint64
}

func (p position) less(q position) bool {
	if p.segment != q.segment {
		return p.segment < q.segment
	}
	return p.offset < q.offset
}

func (p position) encode(buf []byte) []byte {
	b := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(buf[:0], p.segment), p.offset)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeMark returns the zero position for a damaged mark, which a crash can leave when it is created.
func decodeMark(b []byte) (p position) {
	if len(b) < 16 {
		return position{}
	}
	p = position{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])}
	if string(p.encode(nil)) != string(b) {
		return position{}
	}
	return p
}

// ErrEmpty says that a log has existed, and nothing is left of it.
var ErrEmpty = errors.New("its files are missing or empty")

// Open reads a log, or begins one in a directory without one. It calls each with the data of every batch. Unless the
// log is damaged, it then calls accept before it writes anything, and returns its error. A log without a mark gets one.
// If the log has lost its end, it is opened all the same, and Lost says so.
//
// Whenever a batch does not fit into the last file, that file grows by ahead bytes more. It loses its unused space
// when it is closed.
func Open(disk FS, ahead int64, each func(batch []byte), accept func() error) (*Log, error) {
	return open(disk, nil, ahead, withCopies(each), accept)
}

// OpenWithSpare is Open for a log that begins its segments in a [Spare]. Such a log keeps its unused space from one Open to the next.
// A batch is valid only during the call of each.
func OpenWithSpare(disk RenamingFS, each func(batch []byte), accept func() error) (*Log, error) {
	return open(disk, disk, 0, each, accept)
}

func open(disk FS, renamer RenamingFS, ahead int64, each func(batch []byte), accept func() error) (*Log, error) {
	mark, err := disk.Read(MarkName)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	marked := err == nil
	l, err := list(disk)
	if err == nil && len(l.segments) > 0 {
		// After a failed sync the kernel may keep data in memory that it will never write. The ext4 of Linux 6.12 even loses a
		// second write of those pages, and reports success. So the log is what the disk has.
		err = disk.DropCache(l.last().name())
	}
	if err == nil {
		l.renamer = renamer
		err = l.read(each)
	}
	if err != nil {
		return nil, err
	}
	empty := l.Size() == 0
	if marked && empty {
		return nil, ErrEmpty
	}
	if err := accept(); err != nil {
		return nil, err
	}
	l.mark, l.ahead = decodeMark(mark), ahead
	if l.lost = l.end().less(l.mark); !l.lost && len(l.lastWrite) > 0 {
		// Only Linux drops its cache on request. Elsewhere the last write, which alone can have failed, is done again.
		if err := disk.WriteAt(l.last().name(), l.lastWrite, l.size-int64(len(l.lastWrite))); err != nil {
			return nil, err
		}
	}
	if err := l.open(); err != nil {
		return nil, err
	}
	if !l.lost && !empty {
		err = errors.Join(l.setMark(l.end()), disk.SyncFile(MarkName))
	}
	return l, err
}

// Lost reports whether the log ends before its mark: it lacks data that was on the disk. That stays
// so, also for the next Open, until the log is written to.
func (l *Log) Lost() bool { return l.lost }

func (l *Log) end() position { return position{l.last().number, uint64(l.size)} }

// setMark syncs the mark only if an older one would not be true.
func (l *Log) setMark(to position) error {
	falls := to.less(l.mark)
	l.mark, l.lost = to, false
	if err := l.fs.WriteAt(MarkName, to.encode(l.markBuf[:]), 0); err != nil || !falls {
		return err
	}
	return l.fs.SyncFile(MarkName)
}

// Size is the length of all segments.
func (l *Log) Size() (bytes int64) {
	for _, s := range l.obsolete {
		bytes += s.size + s.unused
	}
	for _, s := range l.segments {
		bytes += s.size + s.unused
	}
	return bytes
}

// Check returns a *CorruptError if a file of the log was removed or cut since it was written.
func (l *Log) Check() error {
	for _, s := range l.segments {
		switch size, err := l.fs.Size(s.name()); {
		case errors.Is(err, fs.ErrNotExist):
			return &CorruptError{s.name(), 0, "it was removed"}
		case err != nil:
			return err
		case s.checkSize(size) != nil:
			return s.damage
		}
	}
	return nil
}

// checkSize takes the size of the segment's file. A wrong one is remembered, as a write may hide it.
func (s *segment) checkSize(size int64) *CorruptError {
	if written := s.size + s.unused; size != written && s.damage == nil {
		s.damage = &CorruptError{s.name(), int(min(size, written)), fmt.Sprintf("it has %d bytes, and %d were written", size, written)}
	}
	return s.damage
}

// Replace writes the batches, each with its index, to a new segment of the log, and removes all
// others. If that is interrupted, the log counts as one that has lost its end.
func (l *Log) Replace(batches iter.Seq2[uint64, []byte]) error {
	if err := errors.Join(l.setMark(position{segment: math.MaxUint64}), l.fs.SyncFile(MarkName)); err != nil {
		return err
	}
	if err := l.beginSegment(); err != nil {
		return err
	}
	if err := l.removeUpTo(math.MaxUint64); err != nil {
		return err
	}
	for index, data := range batches {
		if err := l.write(index, data); err != nil {
			return err
		}
	}
	return l.setMark(l.end())
}

// Reopen closes the file that is appended to, calls f, and opens the file again. Windows can't rename
// an open file.
func (l *Log) Reopen(f func() error) (err error) {
	if err := errors.Join(l.file.Close(), f()); err != nil {
		return err
	}
	l.file, err = l.openFile(l.last(), l.size)
	return err
}
