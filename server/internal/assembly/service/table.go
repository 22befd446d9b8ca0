package service

import (
	"fmt"
	"log/slog"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
	"github.com/stile-lock/stile/server/internal/storage/tablefile"
	"github.com/stile-lock/stile/server/internal/system/access"
)

// readOldTable is for a node that stores no table, but may have run in sync mode before. The node would make those files
// stale, so they have to go, but no lock is dropped in silence. The result is nil unless the files have locks. Otherwise the
// caller removes the files when the node has the locks in its memory.
func (s *Service) readOldTable(home tablefile.Home) (*cluster.Saved, error) {
	saved, err := home.Read()
	if saved == nil || err != nil {
		return nil, err
	}
	table, err := tablefile.Load(saved)
	if err != nil {
		return nil, err
	}
	locks := table.Grants()
	switch {
	case locks == 0:
		return nil, home.Remove()
	case s.cfg.Durability == contract.Quorum:
		return nil, fmt.Errorf("%w: state directory %s has %d locks and records of sync mode, which this node would grant again: "+
			"to keep them, run stiled --force-new-cluster on the node that was stopped last, and then stiled --discard-log on the other nodes; "+
			"or remove --replication quorum", raftlog.ErrSettings, s.cfg.StateDir, locks)
	}
	s.log.Warn("the stored locks are only in memory from now on", slog.Int("locks", locks), slog.String("replication", s.cfg.Replication))
	return saved, nil
}

// setAsideOlderTable is for a node that has a Raft log. No node stores a table while it has a log, so a table beside a log is
// what an interrupted --force-new-cluster has left. It may be incomplete, and the log has its locks.
func (s *Service) setAsideOlderTable() error {
	dir := s.cfg.StateDir
	if !tablefile.Exists(dir) {
		return nil
	}
	kept, err := tablefile.Discard(dir)
	if err != nil {
		return fmt.Errorf("the table of sync mode in %s can't be moved aside: %w", dir, access.InStateDir(err, dir))
	}
	s.log.Info("moved the table of sync mode aside, because the Raft log has replaced it", slog.String("dir", kept))
	return nil
}
