package wal

import (
	"errors"
)

// Shorten returns the data that replaces a batch. That data must not be empty, or longer than the batch.
type Shorten func(batch []byte) []byte

// Rewrite replaces each segment that follows the first keep batches by a copy with shortened batches, and closes the log.
// It follows OpenWithSpare directly.
//
// A copy is made in the spare file, and takes the name of its segment when it is on the disk. So each segment is either the old one or
// the new one, after a power cut and after any error.
func (l *Log) Rewrite(keep int, shorten Shorten) error {
	// The copies may need the unused space. Windows can't replace a file that is open.
	err := l.file.Close()
	before := 0
	for _, s := range l.segments {
		if err == nil && before >= keep && s.size > 0 {
			err = l.rewrite(s, shorten)
		}
		before += s.batches
	}
	return err
}

func (l *Log) rewrite(s *segment, shorten Shorten) error {
	size, err := l.copyToSpare(s, shorten)
	if err != nil {
		return err
	}
	// A log that ends before its mark has lost data. The end of the copy is a true mark for both files.
	if l.mark.segment == s.number {
		err = l.setMark(position{s.number, uint64(size)})
		if err != nil {
			return err
		}
	}
	err = l.renamer.Rename(SpareName, s.name())
	if err != nil {
		return err
	}
	return l.fs.Sync()
}

// copyToSpare returns the length of the copy, which is on the disk then.
func (l *Log) copyToSpare(s *segment, shorten Shorten) (size int64, err error) {
	file, err := l.fs.Open(SpareName, 0)
	if err != nil {
		return 0, err
	}
	spare := Spare{log: l, file: file, next: segment{number: s.number}}
	var writeErr error
	end, err := s.scan(namedFile{l.fs, s.name()}, 0, s.size, func(_ int64, whole []byte) bool {
		writeErr = spare.Write(shorten(whole[headerLen:]))
		return writeErr == nil
	})
	err = errors.Join(err, writeErr)
	if err == nil && end < s.size {
		err = &CorruptError{s.name(), int(end), "it does not have what was written"}
	}
	if err == nil {
		err = file.Sync()
	}
	return spare.next.size, errors.Join(err, file.Close())
}
