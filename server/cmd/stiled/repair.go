package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
	"github.com/stile-lock/stile/server/internal/storage/tablefile"
	"github.com/stile-lock/stile/server/internal/system/access"
	"github.com/stile-lock/stile/server/internal/system/disk"
)

const discarded = `%s
Start the node. If its cluster has an active node, it gets the locks from there.
If no node has a log, all locks are free.`

const discardedTable = `Moved the lock table to %s. Keep that directory until the node is ready again.
Start the node while its peers run, and it gets the locks from them. The locks that no other node has are free.`

const forced = `This node will found a new cluster with the locks in its log, which ends at position %s.
Later grants, renewals and releases are lost: a client may hold a lock that the new cluster takes for free.
  1. Make sure that no node of the old cluster runs, or starts again with its log.
  2. Run stiled --discard-log on every other node that still has a log.
  3. If a resource does not check fencing tokens, wait until the longest lease has ended.
  4. Start all nodes with the same --peers. The cluster serves when all of them run.`

// skippedEpochs keeps the tokens of a forced cluster above those of lost nodes whose epochs were ahead
// of the clock. Nodes warn if their epochs are more than a minute ahead, so this stays below that.
const skippedEpochs = 50

// repair runs --discard-log or --force-new-cluster, and returns what to tell the operator.
func repair(cfg *config.Config) (string, error) {
	noLog := fmt.Errorf("state directory %s has no log: give the node's --config or --state-dir, and run this as the node's user", cfg.StateDir)
	if !fencing.HasEpoch(cfg.StateDir) && !raftlog.Exists(cfg.StateDir) && !tablefile.Exists(cfg.StateDir) {
		return "", noLog // and nothing is created in a wrong directory
	}
	err := becomeUserOfNode(cfg.StateDir)
	if err != nil {
		return "", fmt.Errorf("can't act as the owner of state directory %s: %w; run this as the node's user", cfg.StateDir, err)
	}
	store, err := fencing.OpenStore(cfg.StateDir) // fails while the node runs
	if err != nil {
		return "", err
	}
	defer store.Close()
	isOfSyncMode := tablefile.Exists(cfg.StateDir) && !raftlog.Exists(cfg.StateDir)
	if isOfSyncMode && !cfg.DiscardLog {
		return beginLogWithTable(cfg.StateDir, store)
	}
	if isOfSyncMode {
		kept, err := tablefile.Discard(cfg.StateDir)
		return fmt.Sprintf(discardedTable, kept), access.InStateDir(err, cfg.StateDir)
	}
	if !raftlog.Existed(cfg.StateDir) {
		return "", noLog
	}
	if err := raftlog.RefuseLater(cfg.StateDir); err != nil {
		return "", err
	}
	if cfg.DiscardLog {
		kept, err := raftlog.Discard(cfg.StateDir)
		err = access.InStateDir(err, cfg.StateDir)
		if kept == "" {
			return fmt.Sprintf(discarded, "No file of the log was left. If the log is on a volume that is not mounted, empty that volume before you mount it again."), err
		}
		return fmt.Sprintf(discarded, "Moved the log to "+kept+". Keep that directory until the node is ready again."), err
	}
	position, err := raftlog.ForceNewCluster(cfg.StateDir, func(repeated bool) error { return skipEpochs(store, repeated) })
	if err != nil {
		return "", access.InStateDir(err, cfg.StateDir)
	}
	return fmt.Sprintf(forced, position), nil
}

// skipEpochs stores an epoch above those of the lost nodes. A repeated command skips no further epochs, or the
// node would report a problem with its clock.
func skipEpochs(store *fencing.Store, repeated bool) error {
	epoch, now := store.Known(), time.Now()
	if repeated {
		// Older releases change the log first, so an interrupted command may have skipped nothing.
		byClock := uint32(max(now.Sub(fencing.Origin), 0) / time.Second)
		epoch.N = max(epoch.N, byClock+skippedEpochs)
	} else {
		epoch.N = max(epoch.N, store.Second(now)) + skippedEpochs
	}
	return store.Remember(context.Background(), epoch)
}

// becomeUserOfNode makes a process of root go on as the user whose node has the state directory.
func becomeUserOfNode(stateDir string) error {
	// A node of root gives its files to the directory's owner, who need not be able to reach them.
	if disk.OnlyRootCanUse(stateDir, "log", "wal", tablefile.DirName) {
		return nil
	}
	// A node has created that file, so it belongs to the node's user.
	err := disk.BecomeOwnerOf(filepath.Join(stateDir, "lock"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
