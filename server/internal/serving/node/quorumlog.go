package node

import (
	"log/slog"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
)

// QuorumLog is the part of a cluster's log that this node has on its disk.
type QuorumLog struct{ log *raftlog.Log }

// ErrSettings says that a state directory can't be used with the settings: the next start would fail too.
var ErrSettings = raftlog.ErrSettings

// HasQuorumLog reports whether the state directory has a log of quorum mode, or has had one that was not discarded.
func HasQuorumLog(stateDir string) bool { return raftlog.Exists(stateDir) }

// HadQuorumLog is HasQuorumLog, but also true if a directory of the log is empty. Release aa8c2a8 leaves no
// other trace of files that were removed.
func HadQuorumLog(stateDir string) bool { return raftlog.Existed(stateDir) }

// OpenQuorumLog opens the log in the node's state directory. An empty directory gets a new log, and
// with it the node a new identity. The error is ErrSettings if the log belongs to another node, or to
// a cluster that is too different from the list of peers.
func OpenQuorumLog(cfg *config.Config, logger *slog.Logger) (*QuorumLog, error) {
	peers, self := cfg.PeerList, cfg.Self
	if self < 0 {
		peers, self = make(contract.List, 1), 0
	}
	log, err := raftlog.Open(raftlog.Config{
		StateDir: cfg.StateDir, Peers: peers, Self: self, Logger: logger,
		CheckVersion: func(stored int) error { return CheckVersion(cfg, stored) },
	})
	if err != nil {
		return nil, err
	}
	return &QuorumLog{log}, nil
}

// RefuseLaterLog returns an error if a later release has written the log in a state directory. It
// changes nothing, and ignores damage.
func RefuseLaterLog(stateDir string) error { return raftlog.RefuseLater(stateDir) }

// DiscardQuorumLog moves the log of a stopped node into a new directory, and returns that directory.
func DiscardQuorumLog(stateDir string) (kept string, err error) { return raftlog.Discard(stateDir) }
