package main

import (
	"fmt"
	"slices"

	"github.com/stile-lock/stile/server/internal/core/quorum"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
	"github.com/stile-lock/stile/server/internal/storage/tablefile"
)

const begunWithTable = `This node will found a new cluster in quorum mode with the %d locks and records of its table. Moved that table to %s.
  1. Run stiled --discard-log on every other node that has run in sync mode.
  2. Start all nodes with --replication quorum and the same --peers. The cluster serves when all of them run.`

const notTheLastNode = "the table in %s may lack confirmed locks, because this node was not the last one that ran: " +
	"run this command on the node that was stopped last. If that node refuses too, start all nodes in sync mode again, " +
	"stop them one at a time, and run this command on the last one. Nothing was changed"

// beginLogWithTable is --force-new-cluster for a state directory of sync mode. It returns what to tell the operator.
func beginLogWithTable(stateDir string, store *fencing.Store) (string, error) {
	saved, err := tablefile.Home{StateDir: stateDir, Store: store}.Read()
	if err != nil {
		return "", err
	}
	// A standby stores a change only after it was confirmed. And an active node can't know what a peer has confirmed
	// after it, unless no peer was left to take over.
	if !saved.Note.Sole {
		return "", fmt.Errorf(notTheLastNode, stateDir)
	}
	locks, err := tablefile.Load(saved)
	if err != nil {
		return "", err
	}
	// Either file may be the one that knows the latest epoch, and the epoch file may be gone.
	epoch := slices.MaxFunc([]replication.Epoch{replication.Epoch(store.Known()), saved.Note.Epoch, saved.Position.Term}, replication.Epoch.Compare)
	self := saved.Position.Term.Node // the last term was its own
	err = raftlog.Begin(stateDir, self, quorum.StoredTable{Locks: locks, Epoch: epoch, Version: store.Version()})
	if err != nil {
		return "", fmt.Errorf("no log can be begun in %s: %w; check the disk and its free space, and run this command again", stateDir, err)
	}
	kept, err := tablefile.Discard(stateDir)
	if err != nil {
		return "", fmt.Errorf("the log in %s has the locks, but the table can't be moved aside: %w; check the disk, and run this command again", stateDir, err)
	}
	return fmt.Sprintf(begunWithTable, locks.Grants(), kept), nil
}
