package node

import (
	"log/slog"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
)

// OpenQuorumLog opens the log in the node's state directory. An empty directory gets a new log, and
// with it the node a new identity. The error is raftlog.ErrSettings if the log belongs to another node, or to
// a cluster that is too different from the list of peers.
func OpenQuorumLog(cfg *config.Config, logger *slog.Logger) (*raftlog.Log, error) {
	peers, self := cfg.PeerList, cfg.Self
	if self < 0 {
		peers, self = make(contract.List, 1), 0
	}
	return raftlog.Open(raftlog.Config{
		StateDir: cfg.StateDir, Peers: peers, Self: self, Logger: logger,
		CheckVersion: func(stored int) error { return CheckVersion(cfg, stored) },
	})
}
