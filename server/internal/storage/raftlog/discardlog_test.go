package raftlog

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/storage/wal"
)

func TestADiscardKeepsTheFilesAndLeavesNoLog(t *testing.T) {
	for name, moved := range map[string]bool{"0000000000000000.log": false, "0000000000000000.wal": true} {
		s := stateOnDisk{t, alone(t)}
		l, err := Open(s.cfg)
		s.must(err)
		s.must(l.wal.Close())
		if !moved {
			s.moveBack()
		}
		s.takeEpoch()

		kept, err := Discard(s.cfg.StateDir)
		s.must(err)
		files, err := os.ReadDir(kept)
		if err != nil || len(files) != 1 || files[0].Name() != name {
			t.Errorf("%q has %v, %v; want %s", kept, files, err, name)
		}
		if Existed(s.cfg.StateDir) || !newLogExpected(s.cfg.StateDir) {
			t.Errorf("after the discard of %s, the directory does not look like one for a new log", name)
		}
		if id, err := s.start(); err != nil || id == l.state.ID {
			t.Errorf("the next start has the identity %x after %x: %v", id, l.state.ID, err)
		}
	}
}

func TestADiscardEndsTheSuspicionOfAnEmptyDirectory(t *testing.T) {
	s := stateOnDisk{t, alone(t)}
	s.must(os.Mkdir(s.path(oldDir), 0o700))
	if Exists(s.cfg.StateDir) || !Existed(s.cfg.StateDir) {
		t.Error("an empty directory is no trace of a log, or passes for one")
	}
	kept, err := Discard(s.cfg.StateDir)
	if kept != "" || err != nil || Existed(s.cfg.StateDir) || exists(s.path(newDir)) {
		t.Errorf("the discard returns %q, %v, and leaves a trace: %t", kept, err, Existed(s.cfg.StateDir))
	}
}

// Release aa8c2a8 discards a log without removing the mark. Nothing else excuses files that are missing.
func TestTheMarkOfALogThatAnOlderReleaseHasDiscarded(t *testing.T) {
	for _, c := range []struct {
		dir   string
		age   time.Duration // of the mark, when that directory is made
		start error
	}{
		{wal.Discarded + "1", time.Hour, nil},
		{wal.Discarded + "1", -time.Hour, wal.ErrEmpty},
		{"backup", time.Hour, wal.ErrEmpty},
	} {
		s := stateOnDisk{t, alone(t)}
		_, err := s.start()
		s.must(err)
		s.moveBack()
		aside := s.path(filepath.Join(oldDir, c.dir))
		s.must(os.Mkdir(aside, 0o700))
		s.must(os.Rename(s.path("log/0000000000000000.log"), filepath.Join(aside, "segment")))
		s.must(os.Chtimes(s.path(wal.MarkName), time.Time{}, time.Now().Add(-c.age)))
		if _, err = s.start(); !errors.Is(err, c.start) {
			t.Errorf("%+v: the start ends with %v", c, err)
		}
	}
}
