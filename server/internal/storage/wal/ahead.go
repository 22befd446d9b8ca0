package wal

import (
	"bytes"
	"errors"
	"io"
)

// The sync of a file that has grown also waits for the file system's journal. So the last segment can have
// space that was written ahead, and most batches overwrite a part of it.
//
// That space has the text below, by the offset in the file, and not zeros. So an end that a disk has lost or
// zeroed never looks like unused space. No four bytes of the text are the length of a batch.
const filler = "unused by stile\n"

// openFile opens a segment for appending, after cutting it to the size.
func (l *Log) openFile(s *segment, size int64) (*aheadFile, error) {
	file, err := l.fs.Open(s.name(), size)
	if err != nil {
		return nil, err
	}
	return &aheadFile{file: file, segment: s, step: l.ahead}, nil
}

// aheadFile appends to a segment with unused space.
type aheadFile struct {
	file    File
	segment *segment
	step    int64
	unsure  bool // a write is not known to be on the disk
}

func (f *aheadFile) Write(b []byte) (int, error) {
	s, length := f.segment, len(b)
	f.unsure = true
	// No batch reaches the end of the file. So if somebody cuts the file, its size stays wrong.
	unused := s.unused - int64(length)
	if unused < int64(len(filler)) {
		if err := s.noteSizeOf(f.file); err != nil {
			return 0, err
		}
		unused = int64(len(filler))
		if s.size > 0 { // the head of a file comes before the removal of the old ones, perhaps on a full disk
			unused += f.step
		}
		b = appendFiller(b, s.size+int64(length), unused)
	}
	if _, err := f.file.WriteAt(b, s.size); err != nil {
		return 0, err
	}
	s.unused = unused
	return length, nil
}

// noteSizeOf comes before each change of the file's size, which would hide from Check that the file was cut.
func (s *segment) noteSizeOf(file File) error {
	size, err := file.Size()
	if err == nil {
		_ = s.checkSize(size) // Check reports it
	}
	return err
}

func (f *aheadFile) Sync() error {
	err := f.file.Sync()
	f.unsure = err != nil
	return err
}

// Close removes the unused space durably.
func (f *aheadFile) Close() error {
	if f.unsure {
		return f.file.Close()
	}
	return errors.Join(f.cutUnused(), f.file.Close())
}

func (f *aheadFile) cutUnused() error {
	s := f.segment
	if s.unused == 0 {
		return nil
	}
	err := errors.Join(s.noteSizeOf(f.file), f.file.Truncate(s.size), f.file.Sync())
	s.unused = 0
	return err
}

// extend adds unused space to the file of a segment. If the disk is too full for that, the file stays as it was.
func (l *Log) extend(file File, s *segment, bytes int64) error {
	err := s.noteSizeOf(file)
	if err != nil {
		return err
	}
	end := s.size + s.unused
	err = l.writeFiller(file, end, bytes)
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

// writeFiller writes unused space.
func (l *Log) writeFiller(file File, offset, bytes int64) error {
	skip := offset % int64(len(filler))
	if int64(len(l.filler)) < skip+bytes {
		l.filler = appendFiller(nil, 0, bytes+int64(len(filler)))
	}
	_, err := file.WriteAt(l.filler[skip:skip+bytes], offset)
	return err
}

// appendFiller appends unused space for that offset of a file to a copy of b.
func appendFiller(b []byte, offset, length int64) []byte {
	all := append(make([]byte, 0, int64(len(b))+length+2*int64(len(filler))), b...)
	all = append(all, filler[offset%int64(len(filler)):]...)
	end := len(b) + int(length)
	for len(all) < end {
		all = append(all, filler...)
	}
	return all[:end]
}

// isUnused reports whether a file has only unused space between two offsets. That space can be larger than the table, so it is
// read in parts.
func isUnused(file io.ReaderAt, from, to int64) (bool, error) {
	want := appendFiller(nil, from, min(readBuffer, to-from)) // readBuffer is a multiple of the filler's length
	got := make([]byte, len(want))
	for ; from < to; from += readBuffer {
		length := min(readBuffer, to-from)
		_, err := io.ReadFull(io.NewSectionReader(file, from, length), got[:length])
		if err != nil || !bytes.Equal(got[:length], want[:length]) {
			return false, err
		}
	}
	return true, nil
}

// used returns the length of the rest of a file without the unused space at its end. The rest begins at the offset.
func used(rest []byte, offset int64) int {
	n := len(rest)
	for n > 0 && rest[n-1] == filler[(offset+int64(n-1))%int64(len(filler))] {
		n--
	}
	if n > 0 && len(rest)-n < len(filler) {
		return len(rest) // a torn write happens to end so
	}
	return n
}
