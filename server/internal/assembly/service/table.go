package service

import (
	"fmt"
	"log/slog"

	"github.com/stile-lock/stile/server/internal/peers/clusterloop"
	"github.com/stile-lock/stile/server/internal/serving/node"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
	"github.com/stile-lock/stile/server/internal/storage/tablefile"
)

// openTable opens the stored table of sync mode. Any other mode would make its files stale, so it removes them, but
// drops no lock in silence.
func (s *Service) openTable(rc *node.RuntimeConfig, forgets bool) (err error) {
	home := tablefile.Home{StateDir: s.cfg.StateDir, Store: rc.Store, Logger: s.log}
	if s.cfg.Replication == "sync" && !forgets {
		rc.Table, rc.Saved, err = home.Open(clusterloop.BootClock)
		return err
	}
	saved, err := home.Read()
	if saved == nil || err != nil {
		return err
	}
	locks := tablefile.CountLocks(saved)
	switch {
	case locks == 0:
	case s.cfg.Replication == "quorum":
		return fmt.Errorf("%w: state directory %s has %d locks of sync mode, which this node would grant again: "+
			"remove --replication quorum, or run stiled --discard-log to give those locks up", raftlog.ErrSettings, s.cfg.StateDir, locks)
	default:
		s.log.Warn("the stored locks are only in memory from now on", slog.Int("locks", locks), slog.String("replication", s.cfg.Replication))
		rc.Saved = saved
	}
	return home.Remove()
}
