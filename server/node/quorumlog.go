package node

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/stile-lock/stile/server/cluster"
	"github.com/stile-lock/stile/server/config"
	"github.com/stile-lock/stile/server/quorum"
	"github.com/stile-lock/stile/server/quorum/wal"
)

// QuorumLog is the part of a cluster's log that this node has on its disk.
type QuorumLog struct {
	log   *wal.Log
	state quorum.State
}

// ErrSettings says that a log can't be used with the settings: the next start would fail too.
var ErrSettings = errors.New("the settings don't fit the log")

// OpenQuorumLog opens the log in the node's state directory. An empty directory gets a new log, and
// with it the node a new identity. The error is ErrSettings if the log belongs to another node, or to
// a cluster that is too different from the list of peers.
func OpenQuorumLog(cfg *config.Config) (*QuorumLog, error) {
	peers, self := cfg.PeerList, cfg.Self
	if self < 0 {
		peers, self = make(cluster.List, 1), 0
	}
	dir := filepath.Join(cfg.StateDir, "log")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	log, batches, err := wal.Open(wal.Dir(dir))
	if damaged := new(wal.CorruptError); errors.As(err, &damaged) {
		next := "the other nodes send it the log"
		if len(peers) == 1 {
			next = "that frees all locks"
		}
		return nil, fmt.Errorf("the log in %s has lost data: %w; check the disk, empty that directory and start the node again: %s", dir, err, next)
	}
	if err != nil {
		return nil, fmt.Errorf("the log in %s can't be opened: %w", dir, err)
	}
	state, err := quorum.Load(batches)
	if err == nil && state.ID == 0 {
		state.ID = quorum.NewID(peers[self].ID, rand.Uint64())
		err = log.Append(0, quorum.AppendID(nil, state.ID))
	}
	if err == nil {
		if wrong := state.Check(peers, self); wrong != nil {
			err = fmt.Errorf("%w: %w", ErrSettings, wrong)
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", dir, err), log.Close())
	}
	return &QuorumLog{log, state}, nil
}
