package raftlog

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/quorum"
	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// alone returns the settings of a node without peers, with an empty state directory.
func alone(t *testing.T) Config {
	return Config{
		StateDir: t.TempDir(), Peers: make(contract.List, 1),
		CheckVersion: func(int) error { return nil }, Logger: slog.New(slog.DiscardHandler),
	}
}

// The error of a damaged log says how the node comes back, and what that costs.
func TestDamagedLog(t *testing.T) {
	for _, test := range []struct {
		peers contract.List
		self  int
		want  string
	}{
		{make(contract.List, 1), 0, "frees all locks"},
		{contract.List{{ID: 0, Addr: "a:1"}, {ID: 1, Addr: "b:1"}, {ID: 2, Addr: "c:1"}}, 1, "the other nodes send it"},
	} {
		cfg := alone(t)
		cfg.Peers, cfg.Self = test.peers, test.self
		q, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := q.wal.Append(1, []byte("more")); err != nil {
			t.Fatal(err)
		}
		if err := q.wal.Close(); err != nil {
			t.Fatal(err)
		}
		name := filepath.Join(cfg.StateDir, firstSegment)
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		data[0] ^= 1
		if err := os.WriteFile(name, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err = Open(cfg); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Fatalf("with %d peers: %v; want %q", len(test.peers), err, test.want)
		}
		if !strings.Contains(err.Error(), name+" is damaged") {
			t.Errorf("the error doesn't name %s: %v", name, err)
		}
	}
}

// withTwoWrites returns a stopped node whose log has a batch after its identity, and the size of its file before that.
func withTwoWrites(t *testing.T, cfg Config) (s stateOnDisk, before int64) {
	s = stateOnDisk{t, cfg}
	l, err := Open(cfg)
	s.must(err)
	before = l.wal.Size()
	s.must(errors.Join(l.wal.Append(0, quorum.AppendID(nil, l.state.ID)), l.wal.Close()))
	return s, before
}

func TestALogThatHasLostItsEndNeedsPeers(t *testing.T) {
	s, before := withTwoWrites(t, alone(t))
	s.must(os.Truncate(s.path(firstSegment), before))
	_, err := Open(s.cfg)
	if !errors.Is(err, errLostEnd) || !strings.Contains(err.Error(), "--force-new-cluster") {
		t.Errorf("without peers: %v", err)
	}

	var logged bytes.Buffer
	s.cfg.Peers = contract.List{{ID: 0, Addr: "a:1"}, {ID: 1, Addr: "b:1"}}
	s.cfg.Logger = slog.New(slog.NewTextHandler(&logged, nil))
	l, err := Open(s.cfg)
	s.must(err)
	s.must(l.wal.Close())
	if !l.state.LostEnd || !strings.Contains(logged.String(), "has lost its end") {
		t.Errorf("with a peer: the loss is known: %t, and it has logged %q", l.state.LostEnd, &logged)
	}
}

func TestATornWriteIsCutOffAndLogged(t *testing.T) {
	s, _ := withTwoWrites(t, alone(t))
	whole, err := os.ReadFile(s.path(firstSegment))
	s.must(err)
	s.must(os.WriteFile(s.path(firstSegment), append(whole, whole[:5]...), 0o600))
	var logged bytes.Buffer
	s.cfg.Logger = slog.New(slog.NewTextHandler(&logged, nil))
	for range 2 {
		_, err = s.start()
		s.must(err)
	}
	if strings.Count(logged.String(), "log truncated") != 1 {
		t.Errorf("two starts have logged %q", &logged)
	}
}

func TestLogsThatANodeRefuses(t *testing.T) {
	errVersion := errors.New("too high")
	for want, change := range map[string]func(s *stateOnDisk){
		ErrSettings.Error(): func(s *stateOnDisk) { s.cfg.Peers = contract.List{{ID: 3, Addr: "a:1"}} },
		errVersion.Error():  func(s *stateOnDisk) { s.cfg.CheckVersion = func(int) error { return errVersion } },
		"there are two logs": func(s *stateOnDisk) {
			s.must(os.CopyFS(s.path(oldDir), fstest.MapFS{"0000000000000000.log": {}}))
		},
	} {
		s, _ := withTwoWrites(t, alone(t))
		change(&s)
		if _, err := s.start(); err == nil || !strings.Contains(err.Error(), want) || !Exists(s.cfg.StateDir) {
			t.Errorf("the start ends with %v, want %q", err, want)
		}
	}
}

func TestEachTraceOfALogCounts(t *testing.T) {
	for _, trace := range []string{firstSegment, wal.MarkName, "log/" + signpost + "/README"} {
		dir := t.TempDir()
		err := os.CopyFS(dir, fstest.MapFS{trace: {}, "log/00 notes.txt": {}})
		if err != nil || !Exists(dir) {
			t.Errorf("%s is overlooked: %v", trace, err)
		}
	}
}

func TestALogOfALaterReleaseIsRefused(t *testing.T) {
	s := stateOnDisk{t, alone(t)}
	l, err := Open(s.cfg)
	s.must(err)
	s.must(RefuseLater(s.cfg.StateDir))
	const unknownItem = 200
	s.must(errors.Join(l.wal.Append(0, []byte{unknownItem}), l.wal.Close()))
	_, atStart := s.start()
	_, atRepair := ForceNewCluster(s.cfg.StateDir, nil)
	for _, err := range []error{RefuseLater(s.cfg.StateDir), atStart, atRepair} {
		if !errors.As(err, new(*versions.LaterError)) {
			t.Errorf("the error is %v", err)
		}
	}
}

func TestAnEmptyLogFoundsNoCluster(t *testing.T) {
	s, _ := withTwoWrites(t, alone(t))
	if _, err := ForceNewCluster(s.cfg.StateDir, nil); err == nil || !strings.Contains(err.Error(), "no complete lock table") {
		t.Errorf("the error is %v", err)
	}
}
