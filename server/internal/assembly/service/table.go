package service

import (
	"fmt"
	"log/slog"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/peers/clusterloop"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
	"github.com/stile-lock/stile/server/internal/storage/tablefile"
)

func (s *Service) tableHome(store *fencing.Store) tablefile.Home {
	return tablefile.Home{StateDir: s.cfg.StateDir, Store: store, Logger: s.log}
}

// openTable opens the stored table of sync mode. Any other mode would make its files stale, so they are removed,
// but no lock is dropped in silence.
func (s *Service) openTable(lc *clusterloop.Config) (err error) {
	home := s.tableHome(lc.Store)
	if s.cfg.Durability == contract.Disk {
		lc.Table, lc.Saved, err = home.Open(clusterloop.BootClock)
		return err
	}
	saved, err := home.Read()
	if saved == nil || err != nil {
		return err
	}
	locks, err := tablefile.CountLocks(saved)
	switch {
	case err != nil:
		return err
	case locks == 0:
		return home.Remove()
	case s.cfg.Durability == contract.Quorum:
		return fmt.Errorf("%w: state directory %s has %d locks of sync mode, which this node would grant again: "+
			"remove --replication quorum, or run stiled --discard-log to give those locks up", raftlog.ErrSettings, s.cfg.StateDir, locks)
	}
	s.log.Warn("the stored locks are only in memory from now on", slog.Int("locks", locks), slog.String("replication", s.cfg.Replication))
	lc.Saved = saved
	return nil
}
