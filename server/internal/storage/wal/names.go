package wal

import (
	"fmt"
	"strconv"
	"strings"
)

// The name of a segment is its number with one of two suffixes. Clean-up jobs remove files with the old one.
const oldSuffix, newSuffix = ".log", ".wal"

// Pattern matches the old names of a log's files, as in [path.Match].
const Pattern = "????????????????" + oldSuffix

func (s *segment) name() string {
	if s.hasNewName {
		return fmt.Sprintf("%016x%s", s.number, newSuffix)
	}
	return fmt.Sprintf("%016x%s", s.number, oldSuffix)
}

// segmentNamed returns nil if the name is not that of a segment.
func segmentNamed(name string) *segment {
	digits, _, _ := strings.Cut(name, ".")
	number, err := strconv.ParseUint(digits, 16, 64)
	s := &segment{number: number, hasNewName: strings.HasSuffix(name, newSuffix)}
	if err != nil || s.name() != name {
		return nil
	}
	return s
}

// IsSegment reports whether a name is that of a segment.
func IsSegment(name string) bool { return segmentNamed(name) != nil }

// UseNewNames gives all segments the new suffix, which later segments inherit. Open reads any mix of names, so a crash
// in between does no harm. After ErrRefused, the log can be used as before.
func (l *Log) UseNewNames() error {
	for _, s := range l.segments {
		if s.hasNewName {
			continue
		}
		renamed := segment{number: s.number, hasNewName: true}
		err := l.renamer.Rename(s.name(), renamed.name())
		if err != nil {
			return err
		}
		s.hasNewName = true
		err = l.fs.Sync()
		if err != nil {
			return err
		}
	}
	return nil
}
