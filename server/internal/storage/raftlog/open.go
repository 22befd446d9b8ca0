package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"path/filepath"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/quorum"
	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/system/access"
	"github.com/stile-lock/stile/server/internal/system/disk"
)

// ErrSettings says that a state directory can't be used with the settings: the next start would fail too.
var ErrSettings = errors.New("the settings don't fit the state directory")

// writeAhead is how much the log's last file grows at once. Only those writes wait for the file system's journal.
const writeAhead = 256 << 10

var errLostEnd = errors.New("it ends before its last write")

// Config says whose log is opened.
type Config struct {
	StateDir string
	Peers    contract.List // with this node
	Self     int           // the index of this node in Peers

	// CheckVersion returns an error if the node may not run at the cluster version that its log has.
	CheckVersion func(stored int) error
	Logger       *slog.Logger
}

// Log is an open log.
type Log struct {
	wal   *wal.Log
	files *files
	state quorum.State
}

// TakeState returns what the log had when it was opened. The log keeps no copy, or the entries would stay in
// memory after a compaction.
func (l *Log) TakeState() quorum.State {
	state := l.state
	l.state = quorum.State{}
	return state
}

// Exists reports whether the state directory has a log, or has had one that was not discarded.
func Exists(stateDir string) bool {
	f, err := findFiles(stateDir)
	hasSegments := err == nil && len(f.paths) > 0
	hasTwoLogs := err != nil && !errors.As(err, new(*fs.PathError)) // a directory that the node can't read may be somebody else's
	return hasSegments || hasTwoLogs || exists(filepath.Join(stateDir, wal.MarkName)) || exists(filepath.Join(stateDir, oldDir, signpost))
}

// Existed is Exists, but also true if a directory of the log is empty. Release aa8c2a8 leaves no other trace of
// files that were removed. An empty volume at wal is no such trace: an operator has put it there.
func Existed(stateDir string) bool {
	isEmpty := func(dir string) bool {
		entries, err := disk.ReadDir(filepath.Join(stateDir, dir))
		return err == nil && len(entries) == 0
	}
	return Exists(stateDir) || isEmpty(oldDir) || isEmpty(newDir) && !hasVolume(stateDir)
}

// Open opens the log in a state directory. An empty directory gets a new log, and with it the node a new identity.
// The error is ErrSettings if the log belongs to another node, or to a cluster that is too different from the peers.
func Open(cfg Config) (*Log, error) {
	l, err := open(cfg)
	return l, access.InStateDir(err, cfg.StateDir)
}

func open(cfg Config) (*Log, error) {
	if !Existed(cfg.StateDir) {
		err := expectNewLog(cfg.StateDir)
		if err != nil {
			return nil, fmt.Errorf("no log can be created in %s: %w; check the disk and its free space", cfg.StateDir, err)
		}
	}
	// A node in quorum mode stores no epoch before its log has an identity.
	hadIdentity := fencing.HasEpoch(cfg.StateDir) && !newLogExpected(cfg.StateDir)
	l, err := read(cfg.StateDir, cfg.remedy())
	if err != nil {
		return nil, err
	}
	err = l.checkUsable(cfg, hadIdentity)
	if err != nil {
		return nil, errors.Join(err, l.wal.Close())
	}
	dir := l.files.dir
	l.reportDamage(cfg.Logger)
	err = l.establishIdentity(cfg)
	if err == nil {
		err = l.migrate(cfg.Logger)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", dir, err), l.wal.Close())
	}
	return l, nil
}

// remedy says how a node with a damaged log comes back.
func (cfg Config) remedy() string {
	const discard = "if a volume is not mounted, mount it and start the node again; " +
		"otherwise check the disk, run stiled --discard-log and start the node again: "
	if len(cfg.Peers) == 1 {
		return discard + "that frees all locks"
	}
	return discard + "the other nodes send it the log"
}

// checkUsable refuses a log with which the node would forget locks that it has confirmed. A log that has only lost
// its end is usable if there are peers: the node does not vote before one of them has replaced it.
func (l *Log) checkUsable(cfg Config, hadIdentity bool) error {
	switch {
	case hadIdentity && l.state.ID == 0:
		return lostData(cfg.StateDir, wal.ErrEmpty, cfg.remedy())
	case l.state.LostEnd && len(cfg.Peers) == 1:
		return lostData(cfg.StateDir, errLostEnd, cfg.remedy()+"; or run stiled --force-new-cluster, which keeps the locks that are left")
	}
	return cfg.CheckVersion(l.state.Version())
}

// reportDamage logs the damage with which a node starts all the same.
func (l *Log) reportDamage(logger *slog.Logger) {
	dir := slog.String("dir", l.files.dir)
	switch {
	case l.state.LostEnd:
		logger.Error("the log has lost its end: this node does not vote before an active node has replaced it", dir,
			slog.String("position", l.state.Position()), slog.String("hint", "check the disk, and whether something removes files from the state directory"))
	case l.wal.Truncated() > 0:
		logger.Warn("log truncated: its last write was incomplete", dir, slog.Int("bytes", l.wal.Truncated()),
			slog.String("position", l.state.Position()), slog.String("hint", "expected after a crash or a full disk"))
	}
}

// establishIdentity gives an empty log an identity, and checks that of any other.
func (l *Log) establishIdentity(cfg Config) error {
	if l.state.ID == 0 {
		cfg.Logger.Info("created an empty Raft log", slog.String("dir", l.files.dir))
		l.state.ID = quorum.NewID(cfg.Peers[cfg.Self].ID, rand.Uint64())
		err := errors.Join(l.wal.Append(0, quorum.AppendID(nil, l.state.ID)), l.files.SyncFile(wal.MarkName))
		if err != nil {
			return err
		}
	} else if wrong := l.state.Check(cfg.Peers, cfg.Self); wrong != nil {
		return fmt.Errorf("%w: %w", ErrSettings, wrong)
	}
	return newLogBegun(cfg.StateDir)
}

func lostData(stateDir string, how error, remedy string) error {
	return fmt.Errorf("the log in %s has lost data: %w; %s", stateDir, how, remedy)
}

// read opens the files. If they are damaged, the error ends with the remedy.
func read(stateDir, remedy string) (*Log, error) {
	err := checkVolume(stateDir)
	if err != nil {
		return nil, err
	}
	l := new(Log)
	var unreadable error
	l.files, err = findFiles(stateDir)
	if err == nil {
		err = l.files.dropCopies()
	}
	if err == nil {
		err = l.files.dropStaleMark()
	}
	if err == nil {
		var loader quorum.Loader
		l.wal, err = wal.Open(l.files, writeAhead, loader.Add, func() error {
			l.state, unreadable = loader.State()
			return unreadable
		})
	}
	var damaged *wal.CorruptError
	switch {
	case errors.As(err, new(*versions.LaterError)):
		return nil, fmt.Errorf("%s: %w", l.files.dir, err)
	case unreadable != nil:
		return nil, fmt.Errorf("%s: %w; %s", l.files.dir, err, remedy)
	case errors.As(err, &damaged):
		damaged.File = l.files.path(damaged.File) // package wal knows the file by another name
		return nil, lostData(stateDir, damaged, remedy)
	case errors.Is(err, wal.ErrEmpty):
		return nil, lostData(stateDir, err, remedy)
	case err != nil:
		return nil, fmt.Errorf("the log in %s can't be opened: %w", stateDir, err)
	}
	l.state.LostEnd = l.wal.Lost()
	return l, nil
}

// RefuseLater returns an error if a later release has written the log in a state directory. It changes nothing,
// and ignores damage.
func RefuseLater(stateDir string) error {
	f, err := findFiles(stateDir)
	if err != nil {
		return nil
	}
	var loader quorum.Loader
	_ = wal.Read(f, loader.Add)
	_, err = loader.State()
	if errors.As(err, new(*versions.LaterError)) {
		return fmt.Errorf("%s: %w", f.dir, err)
	}
	return nil
}
