package node

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/cluster"
	"github.com/stile-lock/stile/server/config"
)

// The error of a damaged log says how the node comes back, and what that costs.
func TestDamagedLog(t *testing.T) {
	for _, test := range []struct {
		peers cluster.List
		self  int
		want  string
	}{
		{nil, -1, "frees all locks"},
		{cluster.List{{ID: 0, Addr: "a:1"}, {ID: 1, Addr: "b:1"}, {ID: 2, Addr: "c:1"}}, 1, "the other nodes send it"},
	} {
		cfg := &config.Config{StateDir: t.TempDir(), PeerList: test.peers, Self: test.self}
		q, err := OpenQuorumLog(cfg, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		if err := q.log.Append(1, []byte("more")); err != nil {
			t.Fatal(err)
		}
		if err := q.log.Close(); err != nil {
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
		if _, err = OpenQuorumLog(cfg, slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("with %d peers: %v; want %q", len(test.peers), err, test.want)
		}
	}
}
