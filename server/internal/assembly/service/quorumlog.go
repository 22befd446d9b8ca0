package service

import (
	"fmt"
	"log/slog"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
)

// openQuorumLog opens the Raft log in the node's state directory. An empty directory gets a new log, which gives the node
// a new identity. The error is raftlog.ErrSettings if the log belongs to another node, or to a cluster whose members differ
// too much from the list of peers.
func openQuorumLog(cfg *config.Config, logger *slog.Logger) (*raftlog.Log, error) {
	peers, self := cfg.PeerList, cfg.Self
	if self < 0 {
		peers, self = make(contract.List, 1), 0
	}
	return raftlog.Open(raftlog.Config{
		StateDir: cfg.StateDir, Peers: peers, Self: self, Logger: logger,
		CheckVersion: func(stored int) error { return checkVersion(cfg, stored) },
	})
}

// refuseRaftLog is for a node that is not in quorum mode.
func refuseRaftLog(stateDir string) error {
	err := raftlog.RefuseLater(stateDir)
	if err != nil || !raftlog.Exists(stateDir) {
		return err
	}
	return fmt.Errorf("%w: state directory %s has the locks of quorum mode, which this node would grant again: "+
		"set --replication quorum, or run stiled --discard-log to leave that mode", raftlog.ErrSettings, stateDir)
}
