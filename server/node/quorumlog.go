package node

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/stile-lock/stile/server/cluster"
	"github.com/stile-lock/stile/server/config"
	"github.com/stile-lock/stile/server/internal/versions"
	"github.com/stile-lock/stile/server/quorum"
	"github.com/stile-lock/stile/server/quorum/wal"
)

// QuorumLog is the part of a cluster's log that this node has on its disk.
type QuorumLog struct {
	log   *wal.Log
	state quorum.State
}

// ErrSettings says that a state directory can't be used with the settings: the next start would fail too.
var ErrSettings = errors.New("the settings don't fit the state directory")

func logDir(stateDir string) string { return filepath.Join(stateDir, "log") }

// logFiles returns the paths of the log's files in a state directory, the oldest first.
func logFiles(stateDir string) []string {
	names, _ := fs.Glob(os.DirFS(logDir(stateDir)), wal.Pattern) // only a malformed pattern is an error
	for i, name := range names {
		names[i] = filepath.Join(logDir(stateDir), name)
	}
	return names
}

// HasQuorumLog reports whether the state directory has a log of quorum mode.
func HasQuorumLog(stateDir string) bool { return len(logFiles(stateDir)) > 0 }

// OpenQuorumLog opens the log in the node's state directory. An empty directory gets a new log, and
// with it the node a new identity. The error is ErrSettings if the log belongs to another node, or to
// a cluster that is too different from the list of peers.
func OpenQuorumLog(cfg *config.Config, logger *slog.Logger) (*QuorumLog, error) {
	peers, self := cfg.PeerList, cfg.Self
	if self < 0 {
		peers, self = make(cluster.List, 1), 0
	}
	dir := logDir(cfg.StateDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	remedy := "check the disk, run stiled --discard-log and start the node again: the other nodes send it the log"
	if len(peers) == 1 {
		remedy = "check the disk, run stiled --discard-log and start the node again: that frees all locks"
	}
	existed := HasQuorumLog(cfg.StateDir)
	q, err := readLog(dir, remedy)
	if err != nil {
		return nil, err
	}
	if err := CheckVersion(cfg, q.state.Version()); err != nil {
		return nil, errors.Join(err, q.log.Close())
	}
	if existed && q.state.ID == 0 {
		logger.Error("log truncated: nothing is left of it, so this node has no locks", slog.String("dir", dir))
	} else if bytes := q.log.Truncated(); bytes > 0 {
		logger.Warn("log truncated: its last write was incomplete", slog.String("dir", dir), slog.Int("bytes", bytes),
			slog.String("position", q.state.Position()), slog.String("hint", "expected after a crash or a full disk; otherwise the disk has lost data"))
	}
	if q.state.ID == 0 {
		logger.Info("created an empty log", slog.String("dir", dir))
		q.state.ID = quorum.NewID(peers[self].ID, rand.Uint64())
		err = errors.Join(q.log.Append(0, quorum.AppendID(nil, q.state.ID)), wal.Dir(cfg.StateDir).Sync())
	} else if wrong := q.state.Check(peers, self); wrong != nil {
		err = fmt.Errorf("%w: %w", ErrSettings, wrong)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", dir, err), q.log.Close())
	}
	return q, nil
}

// readLog opens a log. If the log is damaged, the error ends with the remedy.
func readLog(dir, remedy string) (*QuorumLog, error) {
	log, batches, err := wal.Open(wal.Dir(dir))
	if damaged := new(wal.CorruptError); errors.As(err, &damaged) {
		return nil, fmt.Errorf("the log in %s has lost data: %w; %s", dir, err, remedy)
	}
	if err != nil {
		return nil, fmt.Errorf("the log in %s can't be opened: %w", dir, err)
	}
	state, err := quorum.Load(batches)
	if errors.As(err, new(*versions.LaterError)) {
		return nil, errors.Join(fmt.Errorf("%s: %w", dir, err), log.Close())
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w; %s", dir, err, remedy), log.Close())
	}
	return &QuorumLog{log, state}, nil
}

// RefuseLaterLog returns an error if a later release has written the log in a state directory. It
// changes nothing, and ignores damage.
func RefuseLaterLog(stateDir string) error {
	dir := logDir(stateDir)
	batches, _ := wal.Read(wal.Dir(dir))
	if _, err := quorum.Load(batches); errors.As(err, new(*versions.LaterError)) {
		return fmt.Errorf("%s: %w", dir, err)
	}
	return nil
}

// DiscardQuorumLog moves the log of a stopped node into a new directory, and returns that directory.
func DiscardQuorumLog(stateDir string) (kept string, err error) {
	// The log's own directory stays, because it may be a mount point.
	if kept, err = os.MkdirTemp(logDir(stateDir), "discarded-"); err != nil {
		return "", err
	}
	for _, file := range logFiles(stateDir) {
		if err := os.Rename(file, filepath.Join(kept, filepath.Base(file))); err != nil {
			return "", err
		}
	}
	return kept, wal.Dir(logDir(stateDir)).Sync()
}

// ForceNewCluster makes a stopped node found a new cluster with its locks when it starts again. It
// returns the position at which the log ends.
func ForceNewCluster(stateDir string) (position string, err error) {
	q, err := readLog(logDir(stateDir), "use another node")
	if err != nil {
		return "", err
	}
	defer q.log.Close()
	batch, err := q.state.ForceNewCluster(rand.Uint64())
	if err != nil {
		return "", err
	}
	return q.state.Position(), q.log.Append(0, batch)
}
