package wal

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"slices"
)

const (
	// checkpointEvery is how many bytes lie between two places at which From can begin.
	checkpointEvery = 64 << 10
	// readBuffer is how many bytes are read from a file at once.
	readBuffer = 256 << 10
)

// checkpoint is the offset of a batch, with the highest index of the batches before it in its segment.
type checkpoint struct {
	offset     int64
	highBefore uint64
}

// note is called for each batch of the segment, in order.
func (s *segment) note(offset int64, index uint64) {
	if offset >= s.checkpointBefore(math.MaxUint64)+checkpointEvery {
		s.checkpoints = append(s.checkpoints, checkpoint{offset, s.high})
	}
	s.high = max(s.high, index)
}

// checkpointBefore returns an offset before which all batches have lower indexes.
func (s *segment) checkpointBefore(index uint64) int64 {
	for _, p := range slices.Backward(s.checkpoints) {
		if p.highBefore < index {
			return p.offset
		}
	}
	return 0
}

// Read calls each with the data of every batch, and changes nothing. It may do so before it finds damage.
func Read(fs FS, each func(batch []byte)) error {
	l, err := list(fs)
	if err != nil {
		return err
	}
	return l.read(withCopies(each))
}

// withCopies lets each keep the batches.
func withCopies(each func(batch []byte)) func(batch []byte) {
	return func(batch []byte) { each(bytes.Clone(batch)) }
}

// ReadWithSpare is Read for a log with a spare file. A batch is valid only during the call of each.
func ReadWithSpare(fs RenamingFS, each func(batch []byte)) error {
	l, err := list(fs)
	if err != nil {
		return err
	}
	l.renamer = fs
	return l.read(each)
}

// BatchesOfLastFile returns how many of the batches that Open has read are in the last segment.
func (l *Log) BatchesOfLastFile() int { return l.last().batches }

// From calls take with the data of the batches in order, until it returns false. The first of them is the
// first batch with that index or a higher one, or one shortly before. Damage is a *CorruptError.
func (l *Log) From(index uint64, take func(batch []byte) (more bool)) error {
	first := slices.IndexFunc(l.segments, func(s *segment) bool { return s.high >= index })
	if first < 0 {
		return nil
	}
	from, more := l.segments[first].checkpointBefore(index), true
	for _, s := range l.segments[first:] {
		file, _, err := content(l.fs, s.name())
		if err != nil {
			return &CorruptError{s.name(), int(from), err.Error()}
		}
		end, err := s.scan(file, from, s.size, func(_ int64, whole []byte) bool {
			more = take(bytes.Clone(whole[headerLen:]))
			return more
		})
		switch {
		case !more:
			return nil
		case err != nil:
			return &CorruptError{s.name(), int(end), err.Error()}
		case end < s.size:
			return &CorruptError{s.name(), int(end), "it does not have what was written"}
		}
		from = 0
	}
	return nil
}

// list returns a log whose segments are not read yet.
func list(fs FS) (*Log, error) {
	names, err := fs.List()
	if err != nil {
		return nil, err
	}
	l := &Log{fs: fs}
	for _, name := range names {
		s := segmentNamed(name)
		if s != nil {
			l.segments = append(l.segments, s)
		}
	}
	slices.SortFunc(l.segments, func(a, b *segment) int { return cmp.Compare(a.number, b.number) })
	return l, nil
}

// read reads the segments that list has found. It opens none for writing.
func (l *Log) read(each func(batch []byte)) error {
	if len(l.segments) == 0 {
		l.segments = []*segment{{}}
		return nil
	}
	for i, s := range l.segments {
		if s.number != l.segments[0].number+uint64(i) {
			return &CorruptError{s.name(), 0, "the file before it is missing"}
		}
		rest, err := l.readSegment(s, each)
		if err != nil {
			return err
		}
		l.size, l.truncated = s.size, used(rest, s.size)
		last := s == l.last()
		switch {
		case len(rest) > 0 && (!last || s.batchAfter(rest, l.truncated)):
			return &CorruptError{s.name(), int(s.size), "a checksum is wrong, and this is not the end of the log"}
		case s.size == 0 && last && i == 0 && s.number > 0:
			return &CorruptError{s.name(), 0, "it has no data, and the files before it were removed"}
		}
	}
	return nil
}

// readSegment passes on the batches up to the first invalid one, and returns the rest of the file.
// It returns nothing if that rest is unused space which the segment keeps.
func (l *Log) readSegment(s *segment, each func(batch []byte)) (rest []byte, err error) {
	file, size, err := content(l.fs, s.name())
	if err != nil {
		return nil, err
	}
	var synced int64
	s.size, err = s.scan(file, 0, size, func(offset int64, whole []byte) bool {
		s.note(offset, binary.LittleEndian.Uint64(whole[8:]))
		s.batches++
		synced = syncedBefore(offset, whole)
		each(whole[headerLen:])
		return true
	})
	if err != nil {
		return nil, err
	}
	mayKeepUnused := s.size > 0 && l.renamer != nil && (s == l.last() || l.mayEndUnused(s))
	if mayKeepUnused {
		keeps, err := isUnused(file, s.size, size)
		if err != nil {
			return nil, err
		}
		if keeps {
			s.unused = size - s.size
		}
	}
	tail := make([]byte, size-s.unused-synced)
	_, err = io.ReadFull(io.NewSectionReader(file, synced, size), tail)
	l.lastWrite = tail[:s.size-synced]
	return tail[s.size-synced:], err
}

// content returns a file for reading, which stays on the disk meanwhile.
func content(fs FS, name string) (file io.ReaderAt, size int64, err error) {
	size, err = fs.Size(name)
	return namedFile{fs, name}, size, err
}

type namedFile struct {
	fs   FS
	name string
}

func (f namedFile) ReadAt(b []byte, offset int64) (int, error) { return f.fs.ReadAt(f.name, b, offset) }

// scan calls take for the valid batches between two offsets, each with its header, until it returns false. It
// returns where the last one ends. A batch is valid only during the call of take.
func (s *segment) scan(file io.ReaderAt, from, to int64, take func(offset int64, whole []byte) bool) (end int64, err error) {
	r := bufio.NewReaderSize(io.NewSectionReader(file, from, to-from), int(min(readBuffer, to-from)))
	var whole []byte
	for end = from; to-end >= headerLen; {
		head, err := r.Peek(headerLen)
		if err != nil {
			return end, cutShort(err)
		}
		length := wholeLength(head, to-end)
		if length == 0 {
			break
		}
		offset := end
		whole = slices.Grow(whole[:0], length)[:length]
		if _, err := io.ReadFull(r, whole); err != nil {
			return end, cutShort(err)
		}
		if !s.valid(offset, whole) {
			break
		}
		end += int64(length)
		if !take(offset, whole) {
			break
		}
	}
	return end, nil
}

var errCut = errors.New("it was cut")

func cutShort(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errCut
	}
	return err
}

// wholeLength returns the length of the batch that begins with head, 0 if no batch of it fits into the bytes that are left.
func wholeLength(head []byte, bytesLeft int64) int {
	length := int64(binary.LittleEndian.Uint32(head))
	if length == 0 || length > MaxBatch || headerLen+length > bytesLeft {
		return 0
	}
	return headerLen + int(length)
}

func (s *segment) valid(offset int64, whole []byte) bool {
	return binary.LittleEndian.Uint32(whole[4:]) == s.checksum(offset, whole[8:headerLen], whole[headerLen:])
}

// shortBatch bounds the work for each offset in batchAfter.
const shortBatch = 4 << 10

// batchAfter reports whether the rest of a segment has a valid batch from after the sync of the invalid one
// with which it begins. It has unused space from `used` on. Any four bytes may be a length, so it checks a long batch
// only where one is expected: next, or last. The last one may happen to end like unused space.
func (s *segment) batchAfter(rest []byte, used int) bool {
	for at := 1; at < used && at+headerLen < len(rest); at++ {
		length := wholeLength(rest[at:], int64(len(rest)-at))
		next := at == wholeLength(rest, int64(len(rest)))
		last := at+length >= used && at+length <= used+len(filler)
		expected := length <= headerLen+shortBatch || next || last
		offset, whole := s.size+int64(at), rest[at:at+length]
		if length > 0 && expected && s.valid(offset, whole) && syncedBefore(offset, whole) > s.size {
			return true
		}
	}
	return false
}
