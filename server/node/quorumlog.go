package node

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stile-lock/stile/server/cluster"
	"github.com/stile-lock/stile/server/config"
	"github.com/stile-lock/stile/server/fencing"
	"github.com/stile-lock/stile/server/internal/disk"
	"github.com/stile-lock/stile/server/internal/versions"
	"github.com/stile-lock/stile/server/quorum"
	"github.com/stile-lock/stile/server/quorum/wal"
)

// QuorumLog is the part of a cluster's log that this node has on its disk.
type QuorumLog struct {
	log   *wal.Log
	files *logFiles
	state quorum.State
}

// ErrSettings says that a state directory can't be used with the settings: the next start would fail too.
var ErrSettings = errors.New("the settings don't fit the state directory")

// HasQuorumLog reports whether the state directory has a log of quorum mode, or has had one that was not discarded.
func HasQuorumLog(stateDir string) bool {
	files, err := findLog(stateDir)
	if err != nil {
		return !errors.As(err, new(*fs.PathError)) // a directory that the node can't read is somebody else's
	}
	return len(files.paths) > 0 || exists(files.path(wal.MarkName)) || exists(filepath.Join(stateDir, oldDir, signpost))
}

// HadQuorumLog is HasQuorumLog, but also true if a directory of the log is empty. Release aa8c2a8 leaves no
// other trace of files that were removed.
func HadQuorumLog(stateDir string) bool {
	return HasQuorumLog(stateDir) || slices.ContainsFunc([]string{oldDir, newDir}, func(dir string) bool {
		entries, err := os.ReadDir(filepath.Join(stateDir, dir))
		return err == nil && len(entries) == 0
	})
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// OpenQuorumLog opens the log in the node's state directory. An empty directory gets a new log, and
// with it the node a new identity. The error is ErrSettings if the log belongs to another node, or to
// a cluster that is too different from the list of peers.
func OpenQuorumLog(cfg *config.Config, logger *slog.Logger) (*QuorumLog, error) {
	peers, self := cfg.PeerList, cfg.Self
	if self < 0 {
		peers, self = make(cluster.List, 1), 0
	}
	remedy := "check the disk, run stiled --discard-log and start the node again: the other nodes send it the log"
	if len(peers) == 1 {
		remedy = "check the disk, run stiled --discard-log and start the node again: that frees all locks"
	}
	if !HadQuorumLog(cfg.StateDir) {
		err := expectNewLog(cfg.StateDir)
		if err != nil {
			return nil, fmt.Errorf("no log can be created in %s: %w; check the disk and its free space", cfg.StateDir, err)
		}
	}
	// A node in quorum mode stores no epoch before its log has an identity.
	used := fencing.HasEpoch(cfg.StateDir) && !newLogExpected(cfg.StateDir)
	q, err := readLog(cfg.StateDir, remedy)
	if err != nil {
		return nil, err
	}
	dir := q.files.dir
	if used && q.state.ID == 0 {
		err = lostData(cfg.StateDir, wal.ErrEmpty, remedy)
	} else if q.state.LostEnd && len(peers) == 1 {
		err = lostData(cfg.StateDir, errLostEnd, remedy+"; or run stiled --force-new-cluster, which keeps the locks that are left")
	} else {
		err = CheckVersion(cfg, q.state.Version())
	}
	if err != nil {
		return nil, errors.Join(err, q.log.Close())
	}
	if q.state.LostEnd {
		logger.Error("the log has lost its end: this node does not vote before an active node has replaced it", slog.String("dir", dir),
			slog.String("position", q.state.Position()), slog.String("hint", "check the disk, and whether something removes files from the state directory"))
	} else if bytes := q.log.Truncated(); bytes > 0 {
		logger.Warn("log truncated: its last write was incomplete", slog.String("dir", dir), slog.Int("bytes", bytes),
			slog.String("position", q.state.Position()), slog.String("hint", "expected after a crash or a full disk"))
	}
	if q.state.ID == 0 {
		logger.Info("created an empty log", slog.String("dir", dir))
		q.state.ID = quorum.NewID(peers[self].ID, rand.Uint64())
		err = errors.Join(q.log.Append(0, quorum.AppendID(nil, q.state.ID)), q.files.SyncFile(wal.MarkName))
	} else if wrong := q.state.Check(peers, self); wrong != nil {
		err = fmt.Errorf("%w: %w", ErrSettings, wrong)
	}
	if err == nil {
		err = newLogBegun(cfg.StateDir)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", dir, err), q.log.Close())
	}
	return q, nil
}

var errLostEnd = errors.New("it ends before its last write")

func lostData(stateDir string, how error, remedy string) error {
	return fmt.Errorf("the log in %s has lost data: %w; %s", stateDir, how, remedy)
}

// readLog opens a log. If the log is damaged, the error ends with the remedy.
func readLog(stateDir, remedy string) (*QuorumLog, error) {
	q := new(QuorumLog)
	var err, unreadable error
	if q.files, err = findLog(stateDir); err == nil {
		err = q.files.dropStaleMark()
	}
	if err == nil {
		var loader quorum.Loader
		q.log, err = wal.OpenEach(q.files, loader.Add, func() error {
			q.state, unreadable = loader.State()
			return unreadable
		})
	}
	switch {
	case errors.As(err, new(*versions.LaterError)):
		return nil, fmt.Errorf("%s: %w", q.files.dir, err)
	case unreadable != nil:
		return nil, fmt.Errorf("%s: %w; %s", q.files.dir, err, remedy)
	case errors.As(err, new(*wal.CorruptError)), errors.Is(err, wal.ErrEmpty):
		return nil, lostData(stateDir, err, remedy)
	case err != nil:
		return nil, fmt.Errorf("the log in %s can't be opened: %w", stateDir, err)
	}
	q.state.LostEnd = q.log.Lost()
	return q, nil
}

// RefuseLaterLog returns an error if a later release has written the log in a state directory. It
// changes nothing, and ignores damage.
func RefuseLaterLog(stateDir string) error {
	files, err := findLog(stateDir)
	if err != nil {
		return nil
	}
	var loader quorum.Loader
	_ = wal.ReadEach(files, loader.Add)
	if _, err := loader.State(); errors.As(err, new(*versions.LaterError)) {
		return fmt.Errorf("%s: %w", files.dir, err)
	}
	return nil
}

// DiscardQuorumLog moves the log of a stopped node into a new directory, and returns that directory.
func DiscardQuorumLog(stateDir string) (kept string, err error) {
	// The log's own directory stays, because it may be a mount point.
	for _, place := range places {
		dir := filepath.Join(stateDir, place.dir)
		names, _ := fs.Glob(os.DirFS(dir), strings.TrimSuffix(wal.Pattern, oldSuffix)+place.suffix) // only a malformed pattern is an error
		if names = slices.DeleteFunc(names, func(name string) bool { return name == signpost }); len(names) == 0 {
			continue
		}
		if kept, err = os.MkdirTemp(dir, discarded); err != nil {
			return "", err
		}
		for _, name := range names {
			if err := os.Rename(filepath.Join(dir, name), filepath.Join(kept, name)); err != nil {
				return "", err
			}
		}
		if err := disk.SyncDir(dir); err != nil {
			return "", err
		}
	}
	if err := os.RemoveAll(filepath.Join(stateDir, oldDir, signpost)); err != nil {
		return "", err
	}
	for _, dir := range []string{oldDir, newDir} {
		err = markDiscarded(filepath.Join(stateDir, dir))
		if err != nil {
			return "", err
		}
	}
	// The mark goes last: until then no node starts with what is left.
	err = errors.Join(os.RemoveAll(filepath.Join(stateDir, wal.MarkName)), disk.SyncDir(stateDir))
	if err == nil {
		// For a first start by an older release. On a full disk, the discard has still succeeded.
		_ = expectNewLog(stateDir)
	}
	return kept, err
}

// markDiscarded keeps a directory of the log from being empty (see HadQuorumLog). It syncs the directory,
// or a power cut could bring back the signpost.
func markDiscarded(dir string) error {
	entries, unreadable := os.ReadDir(dir)
	if unreadable != nil {
		return nil // it is missing, or somebody else's
	}
	if len(entries) == 0 {
		_, err := os.MkdirTemp(dir, discarded)
		if err != nil {
			return err
		}
	}
	return disk.SyncDir(dir)
}

// ForceNewCluster makes a stopped node found a new cluster with its locks when it starts again. It
// returns the position at which the log ends.
func ForceNewCluster(stateDir string) (position string, err error) {
	q, err := readLog(stateDir, "use another node")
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
