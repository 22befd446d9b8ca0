package raftlog

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/quorum"
)

// A move that was interrupted after any file is completed at the next start.
func TestMoveOfTheLog(t *testing.T) {
	for _, movedBefore := range []string{"", "0000000000000000", "0000000000000001"} {
		cfg := alone(t)
		open := func() *Log {
			q, err := Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			return q
		}
		q := open()
		id := q.state.ID
		err := errors.Join(q.wal.Append(9, quorum.AppendID(nil, id)), q.wal.Compact(1, quorum.AppendID(nil, id)), q.wal.Close())
		stateOnDisk{t, cfg}.moveBack()
		if movedBefore != "" {
			to := filepath.Join(cfg.StateDir, "wal")
			err = errors.Join(err, os.Mkdir(to, 0o700), os.Rename(filepath.Join(cfg.StateDir, "log", movedBefore+".log"), filepath.Join(to, movedBefore+".wal")))
		}
		q = open()
		if err := errors.Join(err, q.wal.Append(10, quorum.AppendID(nil, id)), q.wal.Check(), q.wal.Close()); err != nil {
			t.Fatal(err)
		}
		q = open()
		moved, _ := filepath.Glob(filepath.Join(cfg.StateDir, "wal", "*.wal"))
		if q.state.ID != id || len(moved) != 2 || !q.files.moved() || q.wal.Close() != nil {
			t.Errorf("%q was moved before: now the files are %v", movedBefore, q.files.paths)
		}
	}
}

// Operators keep their own files in the state directory, such as the node's output.
func TestOtherFilesAreNoLog(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"log", "wal"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("output"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if Existed(dir) || RefuseLater(dir) != nil {
		t.Error("a file passes for a log")
	}
}

func TestMoveKeepsAnotherFileNamedWal(t *testing.T) {
	cfg := alone(t)
	other := filepath.Join(cfg.StateDir, "wal")
	stateOnDisk{t, cfg}.must(os.WriteFile(other, []byte("output"), 0o600))
	q, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(q.wal.Check(), q.wal.Close()); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(other); string(text) != "output" || !q.files.moved() {
		t.Errorf("the file reads %q, %v; the log is in %v", text, err, q.files.paths)
	}
}

// A link stands for the mount point, from which no file can be renamed to wal.
func TestALogOnTheDiskAtLogStaysThere(t *testing.T) {
	s := stateOnDisk{t, alone(t)}
	id, err := s.start()
	s.must(err)
	s.moveBack()
	volume := filepath.Join(t.TempDir(), "volume")
	s.must(os.Rename(s.path(oldDir), volume))
	s.must(os.Symlink(volume, s.path(oldDir)))
	again, err := s.start()
	if err != nil || again != id || len(s.glob("log/*.wal")) != 1 || exists(s.path(newDir)) {
		t.Errorf("the start ends with %v, and the files are %v", err, s.glob("*/*"))
	}
}

func TestAFailedMoveLosesNothing(t *testing.T) {
	s := stateOnDisk{t, alone(t)}
	id, err := s.start()
	s.must(err)
	s.moveBack()
	s.must(os.MkdirAll(s.path(firstSegment), 0o700))
	_, err = s.start()
	if err == nil || !strings.Contains(err.Error(), s.path(firstSegment)) {
		t.Errorf("with a directory in the way, the start ends with %v", err)
	}
	s.must(os.Remove(s.path(firstSegment)))
	again, err := s.start()
	if err != nil || again != id {
		t.Errorf("the next start has the identity %x instead of %x, %v", again, id, err)
	}
}
