package raftlog

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/contract"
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
		name := filepath.Join(cfg.StateDir, "log", "0000000000000000.log")
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		data[0] ^= 1
		if err := os.WriteFile(name, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err = Open(cfg); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("with %d peers: %v; want %q", len(test.peers), err, test.want)
		}
	}
}
