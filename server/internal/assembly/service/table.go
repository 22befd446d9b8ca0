package service

import (
	"fmt"
	"log/slog"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
	"github.com/stile-lock/stile/server/internal/storage/tablefile"
)

// readOldTable is for a node that stores no table, but may have run in sync mode before. The node would make those files
// stale, so they have to go, but no lock is dropped in silence. The result is nil unless the files have locks. Otherwise the
// caller removes the files when the node has the locks in its memory.
func (s *Service) readOldTable(home tablefile.Home) (*cluster.Saved, error) {
	saved, err := home.Read()
	if saved == nil || err != nil {
		return nil, err
	}
	locks, err := tablefile.CountLocks(saved)
	switch {
	case err != nil:
		return nil, err
	case locks == 0:
		return nil, home.Remove()
	case s.cfg.Durability == contract.Quorum:
		return nil, fmt.Errorf("%w: state directory %s has %d locks of sync mode, which this node would grant again: "+
			"remove --replication quorum, or run stiled --discard-log to give those locks up", raftlog.ErrSettings, s.cfg.StateDir, locks)
	}
	s.log.Warn("the stored locks are only in memory from now on", slog.Int("locks", locks), slog.String("replication", s.cfg.Replication))
	return saved, nil
}
