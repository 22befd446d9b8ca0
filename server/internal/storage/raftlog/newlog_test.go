package raftlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/quorum"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/storage/wal/waltest"
)

// stateOnDisk is a state directory that a test takes through the life of a node.
type stateOnDisk struct {
	t   *testing.T
	cfg Config
}

func (s stateOnDisk) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s stateOnDisk) path(name string) string { return filepath.Join(s.cfg.StateDir, name) }

const firstSegment = "wal/0000000000000000.wal"

// moveBack puts the segments where the earlier releases began each log.
func (s stateOnDisk) moveBack() {
	s.must(os.Mkdir(s.path(oldDir), 0o700))
	for _, path := range s.glob("wal/*.wal") {
		s.must(os.Rename(path, s.path("log/"+strings.TrimSuffix(filepath.Base(path), newSuffix)+oldSuffix)))
	}
	s.must(os.Remove(s.path(newDir)))
}

func (s stateOnDisk) takeEpoch() {
	store, err := fencing.OpenStore(s.cfg.StateDir)
	s.must(err)
	s.must(errors.Join(store.Put(context.Background(), fencing.Pair{N: store.Known().N + 1}), store.Close()))
}

// start opens the log and closes it. It returns the member's identity.
func (s stateOnDisk) start() (uint64, error) {
	q, err := Open(s.cfg)
	if err != nil {
		return 0, err
	}
	return q.state.ID, q.wal.Close()
}

// dying is a log whose first line ends the start. That line comes when the first file exists, and is empty.
type dying struct{ slog.Handler }

func (dying) Enabled(context.Context, slog.Level) bool  { return true }
func (dying) Handle(context.Context, slog.Record) error { panic(dying{}) }

func (s stateOnDisk) dieInStart() {
	defer func() {
		_, died := recover().(dying)
		if !died {
			s.t.Fatal("the start was not interrupted")
		}
	}()
	cfg := s.cfg
	cfg.Logger = slog.New(dying{})
	_, err := Open(cfg)
	s.must(err)
}

// beforeANewLog has the ways in which a directory with an epoch comes to need a new log.
var beforeANewLog = map[string]func(s stateOnDisk){
	"a change to quorum mode": func(s stateOnDisk) { s.takeEpoch() },
	"--discard-log": func(s stateOnDisk) {
		q, err := Open(s.cfg)
		s.must(err)
		s.must(q.wal.Close())
		s.takeEpoch()
		_, err = Discard(s.cfg.StateDir)
		s.must(err)
	},
}

func forEachNewLog(t *testing.T, name string, test func(s stateOnDisk)) {
	for way, prepare := range beforeANewLog {
		t.Run(way+", "+name, func(t *testing.T) {
			s := stateOnDisk{t, alone(t)}
			prepare(s)
			test(s)
		})
	}
}

// Whatever a crash or a power cut leaves of a new log, the node starts.
func TestACrashWhileALogIsCreated(t *testing.T) {
	write := func(content []byte) func(s stateOnDisk) {
		return func(s stateOnDisk) { s.must(os.WriteFile(s.path(firstSegment), content, 0o600)) }
	}
	batch := func() []byte {
		disk := waltest.New()
		l, err := wal.Open(disk, writeAhead, nil, func() error { return nil })
		stateOnDisk{t: t}.must(err)
		stateOnDisk{t: t}.must(errors.Join(l.Append(0, quorum.AppendID(nil, quorum.NewID(0, 7))), l.Close()))
		return disk.Files()["0000000000000000.log"]
	}()
	left := map[string]func(s stateOnDisk){
		"only the directory": func(s stateOnDisk) { s.must(os.Remove(s.path(firstSegment))) },
		"zeros":              write(make([]byte, len(batch))),
		"a second crash":     stateOnDisk.dieInStart,
		"an empty mark": func(s stateOnDisk) {
			write(batch)(s)
			s.must(os.WriteFile(s.path(wal.MarkName), nil, 0o600))
		},
	}
	for _, size := range []int{0, 1, len(batch) - 1, len(batch)} {
		left[fmt.Sprint(size, " bytes")] = write(batch[:size])
	}
	for name, leave := range left {
		forEachNewLog(t, name, func(s stateOnDisk) {
			s.dieInStart()
			leave(s)
			first, err := s.start()
			s.must(err)
			second, err := s.start()
			if err != nil || first == 0 || second != first || exists(s.path(newLogFile)) {
				s.t.Errorf("the identities are %x and %x, %v; %s is left: %t", first, second, err, newLogFile, exists(s.path(newLogFile)))
			}
		})
	}
}

// A log that had an identity is never taken for a new one, even if its mark is lost too.
func TestAnEmptiedLogIsNoNewLog(t *testing.T) {
	for name, use := range map[string]func(s stateOnDisk){
		"used by this release": func(s stateOnDisk) {
			_, err := s.start()
			s.must(err)
		},
		"used by a release that leaves " + newLogFile: func(s stateOnDisk) {
			s.dieInStart()
			s.takeEpoch()
		},
	} {
		forEachNewLog(t, name, func(s stateOnDisk) {
			use(s)
			s.must(errors.Join(os.Truncate(s.path(firstSegment), 0), os.RemoveAll(s.path(wal.MarkName))))
			for range 2 {
				_, err := s.start()
				if !errors.Is(err, wal.ErrEmpty) {
					s.t.Fatalf("the start ends with %v, want %v", err, wal.ErrEmpty)
				}
			}
		})
	}
}
