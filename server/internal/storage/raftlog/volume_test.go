package raftlog

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/quorum"
)

// attachVolume uses a link, which needs no privileges. Module e2e has the tests with mounts.
func (s stateOnDisk) attachVolume() {
	s.must(os.Symlink(s.t.TempDir(), s.path(newDir)))
}

func (s stateOnDisk) glob(pattern string) []string {
	paths, err := filepath.Glob(s.path(pattern))
	s.must(err)
	return paths
}

// withTwoSegments returns a stopped node with a volume, whose log is not moved yet.
func withTwoSegments(t *testing.T) (s stateOnDisk, id uint64, size int64) {
	s = stateOnDisk{t, alone(t)}
	l, err := Open(s.cfg)
	s.must(err)
	batch := quorum.AppendID(nil, l.state.ID)
	s.must(errors.Join(l.wal.Append(9, batch), l.wal.Compact(1, batch), l.wal.Close()))
	s.moveBack()
	s.attachVolume()
	return s, l.state.ID, l.wal.Size()
}

// The log grows before the move is repeated, so a copy that was kept would be outdated.
func TestACrashWhileTheLogIsCopied(t *testing.T) {
	const first, second = "0000000000000000", "0000000000000001"
	copyOf := func(number, to string, percent int) func(s stateOnDisk) {
		return func(s stateOnDisk) {
			content, err := os.ReadFile(s.path("log/" + number + oldSuffix))
			s.must(err)
			s.must(os.WriteFile(s.path("wal/"+to), content[:len(content)*percent/100], 0o600))
		}
	}
	remove := func(name string) func(s stateOnDisk) {
		return func(s stateOnDisk) { s.must(os.Remove(s.path(name))) }
	}
	for _, order := range [][2]string{{first, second}, {second, first}} {
		steps := []func(s stateOnDisk){
			copyOf(order[0], partialCopy, 50),
			copyOf(order[0], order[0]+newSuffix, 100),
			copyOf(order[1], order[1]+newSuffix, 100),
			remove("log/" + order[0] + oldSuffix),
			remove("log/" + order[1] + oldSuffix),
		}
		for done := range len(steps) + 1 {
			s, id, size := withTwoSegments(t)
			for _, step := range steps[:done] {
				step(s)
			}
			batch := quorum.AppendID(nil, id)
			l, err := Open(s.cfg)
			s.must(err)
			if l.state.ID != id || l.wal.Size() != size {
				t.Fatalf("after %d steps for %v, the log has %d of %d bytes", done, order, l.wal.Size(), size)
			}
			s.must(errors.Join(l.wal.Append(10, batch), l.wal.Close()))
			l, err = Open(s.cfg)
			s.must(err)
			s.must(errors.Join(l.wal.Append(11, batch), l.wal.Check(), l.wal.Close()))
			size = l.wal.Size()

			l, err = Open(s.cfg)
			s.must(err)
			s.must(l.wal.Close())
			onVolume, left := s.glob("wal/*"), s.glob("log/0*")
			if l.wal.Size() != size || len(onVolume) != 2 || len(left) != 0 || !hasVolume(s.cfg.StateDir) {
				t.Errorf("after %d steps for %v, the volume has %v, and %v is left", done, order, onVolume, left)
			}
		}
	}
}

// An operator may give up the volume after such a failure, so the log must be whole without it.
func TestAFailedCopyKeepsAllOriginalsAndAnotherLog(t *testing.T) {
	s, _, _ := withTwoSegments(t)
	other := s.path("wal/0000000000000001.wal")
	s.must(os.WriteFile(other, []byte("other"), 0o600))
	_, err := s.start()
	if err == nil || !strings.Contains(err.Error(), "there are two logs") || len(s.glob("log/0*")) != 2 {
		t.Errorf("the start ends with %v, and leaves %v", err, s.glob("log/0*"))
	}
	content, err := os.ReadFile(other)
	if string(content) != "other" {
		t.Errorf("the other log reads %q, %v", content, err)
	}
}

func TestAnEmptyVolumeIsNoLostLog(t *testing.T) {
	s := stateOnDisk{t, alone(t)}
	s.takeEpoch() // in another mode
	s.attachVolume()
	_, err := s.start()
	s.must(err)
}

func TestAVolumeThatCannotBeUsedIsRefused(t *testing.T) {
	for target, want := range map[string]string{"missing": "mount it for writing", oldDir: "the same directory"} {
		s := stateOnDisk{t, alone(t)}
		_, err := s.start()
		s.must(err)
		s.moveBack()
		s.must(os.Symlink(target, s.path(newDir)))
		_, atStart := s.start()
		_, atDiscard := Discard(s.cfg.StateDir)
		_, atForce := ForceNewCluster(s.cfg.StateDir, nil)
		for _, err := range []error{atStart, atDiscard, atForce} {
			if err == nil || !strings.Contains(err.Error(), want) || len(s.glob("log/0*")) != 1 {
				t.Errorf("with a link to %s, the error is %v, want %q", target, err, want)
			}
		}
	}
}
