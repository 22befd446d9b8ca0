// Package wal is a write-ahead log: what was appended is on the disk when Append returns, and
// Open returns it, in order.
//
// A log is a sequence of files, its segments. A segment is a sequence of batches, and each of
// them has a checksum:
//
//	length (4 bytes) | CRC-32C (4) | index (8) | data
//
// The checksum includes the segment's number and the batch's offset, so that old data in a
// reused block of the disk is never taken for a batch.
//
// A crash can leave the last batch incomplete. Nobody was told that it is on the disk, so Open
// removes it. Any other damage is an error, as acknowledged data is lost: [CorruptError].
// Only a mark tells a lost end from an incomplete one: see [Log.Lost].
//
//   - wal.go: writes batches and segments
//   - read.go: reads them, and judges damage
//   - mark.go: notices a lost end
//   - ahead.go: writes space ahead, which makes syncs cheap
//   - lazy.go: writes several batches before one sync
//   - spare.go: prepares the next segment in a file that is reused
//   - rewrite.go: replaces segments by shorter copies
//   - names.go: the names of the segments
//   - obsolete.go: removes the segments that are no longer needed, and warns if that is refused
//
// The Raft log and the stored table also share the upkeep of their files:
//
//   - dir.go, remove_unix.go, remove_windows.go: files on a disk, and the sync of the mark
//   - space.go, removedfiles.go: the space on the volume, also that of removed files which is not free yet
//   - discard.go: setting the files of a stopped node aside
package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
)

// MaxBatch is the greatest length of a batch's data.
const MaxBatch = 64 << 20

const headerLen = 4 + 4 + 8

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// FS has the files of a log and its mark. For a file that does not exist, the calls that read return fs.ErrNotExist.
type FS interface {
	// List returns the names of all files.
	List() ([]string, error)
	Read(name string) ([]byte, error)
	// ReadAt is that of io.ReaderAt.
	ReadAt(name string, b []byte, offset int64) (int, error)
	Size(name string) (int64, error)
	// DropCache syncs a file, and has the next reads and writes find what is on the disk.
	DropCache(name string) error

	// Open opens a file for writing, after cutting it to the size. It creates a file that
	// does not exist.
	Open(name string, size int64) (File, error)
	// WriteAt overwrites a part of a file. It creates a file that does not exist.
	WriteAt(name string, data []byte, offset int64) error
	// SyncFile makes what WriteAt has written durable, and the file itself.
	SyncFile(name string) error
	// Remove returns ErrRefused if the file stays as it was.
	Remove(name string) error
	// Sync makes the creation of files durable.
	Sync() error
}

// RenamingFS is the FS of a log with a [Spare].
type RenamingFS interface {
	FS
	// Rename renames a file, which may be open. Sync makes that durable. Rename returns ErrRefused if the file stays as it was.
	Rename(from, to string) error
}

// File is a file that is written at offsets.
type File interface {
	io.WriterAt
	Size() (int64, error)
	Truncate(size int64) error
	// Sync makes the data and the size durable. It need not do that for the file's times.
	Sync() error
	Close() error
}

// CorruptError says that a log has lost data that was on the disk.
type CorruptError struct {
	File   string
	Offset int
	Reason string
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("%s is damaged at byte %d: %s", e.File, e.Offset, e.Reason)
}

// Log is an open log. It is for one goroutine. After an error it must not be used any more: what
// is on the disk is unknown then, and a second sync may succeed without having written anything.
type Log struct {
	fs       FS
	segments []*segment // the oldest first; the last one is appended to
	file     *aheadFile
	size     int64
	synced   int64 // of that size; see lazy.go
	buf      []byte

	truncated int
	lastWrite []byte // the batches at the end that may never have been synced, as they were read

	obsolete []*segment // before segments, and still on the disk
	refusal  error      // of the removal of the first of them

	// These are for a log that OpenWithSpare has opened.
	renamer  RenamingFS
	spare    *Spare
	previous File // of the segment before the last one, between Switch and RetireOlderFiles

	mark    position
	markBuf [20]byte
	filler  []byte // for Reserve
	lost    bool

	ahead int64 // how much the last file grows at once
}

type segment struct {
	number uint64
	high   uint64        // the highest index of a batch
	size   int64         // of its batches
	unused int64         // the space behind them
	damage *CorruptError // what a write has noticed

	hasNewName bool
	batches    int // how many Open has read

	checkpoints []checkpoint // see Log.From
	place       [16]byte     // for checksum, which would allocate it
}

// open opens the last segment, and removes an incomplete batch.
func (l *Log) open() (err error) {
	l.lastWrite, l.synced = nil, l.size
	if l.file, err = l.openFile(l.last(), l.size+l.last().unused); err != nil {
		return err
	}
	return errors.Join(l.file.Sync(), l.fs.Sync())
}

// Truncated returns how many bytes of an incomplete last batch Open has removed.
func (l *Log) Truncated() int { return l.truncated }

func (l *Log) last() *segment { return l.segments[len(l.segments)-1] }

func (s *segment) checksum(offset int64, index, data []byte) uint32 {
	place := &s.place
	binary.LittleEndian.PutUint64(place[:], s.number)
	binary.LittleEndian.PutUint64(place[8:], uint64(offset))
	sum := crc32.Update(0, castagnoli, place[:])
	return crc32.Update(crc32.Update(sum, castagnoli, index), castagnoli, data)
}

// Append writes a batch, and returns when it is on the disk. The index tells Compact when the
// batch is no longer needed. Data must not be empty.
func (l *Log) Append(index uint64, data []byte) error {
	if err := l.write(index, data); err != nil {
		return err
	}
	return l.setMark(l.end())
}

func (l *Log) write(index uint64, data []byte) error {
	if err := l.put(index, data); err != nil {
		return err
	}
	l.synced = l.size
	return l.file.Sync()
}

// frame returns the next batch of a segment with its header. The result is valid until the next call.
func (l *Log) frame(s *segment, index uint64, data []byte) ([]byte, error) {
	if len(data) == 0 || len(data) > MaxBatch {
		return nil, fmt.Errorf("a batch of %d bytes: want 1 to %d", len(data), MaxBatch)
	}
	s.note(s.size, index)
	b := binary.LittleEndian.AppendUint32(l.buf[:0], uint32(len(data)))
	b = append(b, 0, 0, 0, 0)
	b = binary.LittleEndian.AppendUint64(b, index)
	binary.LittleEndian.PutUint32(b[4:], s.checksum(s.size, b[8:], data))
	b = append(b, data...)
	if l.buf = b; cap(b) > 1<<20 {
		l.buf = nil
	}
	return b, nil
}

// put writes a batch without a sync.
func (l *Log) put(index uint64, data []byte) error {
	s := l.last()
	b, err := l.frame(s, index, data)
	if err != nil {
		return err
	}
	if _, err := l.file.Write(b); err != nil {
		return err
	}
	l.size += int64(len(b))
	s.size = l.size
	return nil
}

// Compact begins a new segment with a batch, and removes the oldest segments as long as all their
// batches have an index up to the given one.
func (l *Log) Compact(index uint64, head []byte) error {
	if err := l.beginSegment(); err != nil {
		return err
	}
	if err := l.Append(0, head); err != nil {
		return err
	}
	return l.removeUpTo(index)
}

func (l *Log) beginSegment() error {
	if l.last().number == math.MaxUint64 {
		return errors.New("no number is left for a file")
	}
	// Only the last segment may have unused space, so this one loses it before the next exists.
	if err := l.file.Close(); err != nil {
		return err
	}
	next := &segment{number: l.last().number + 1, hasNewName: l.last().hasNewName}
	file, err := l.openFile(next, 0)
	if err != nil {
		return err
	}
	l.file, l.size, l.synced, l.segments = file, 0, 0, append(l.segments, next)
	return l.fs.Sync()
}

// Abandon closes the files after an error, and writes nothing.
func (l *Log) Abandon() {
	l.CloseSpare()
	_ = l.file.file.Close()
	if l.previous != nil {
		_ = l.previous.Close()
	}
}

// Close closes the files, and syncs the mark. Only a log with a spare file keeps its unused space.
func (l *Log) Close() error {
	l.CloseSpare()
	closeFile := l.file.Close
	if l.renamer != nil {
		closeFile = l.file.file.Close
	}
	if l.mark == (position{}) {
		return closeFile()
	}
	return errors.Join(closeFile(), l.fs.SyncFile(MarkName))
}
