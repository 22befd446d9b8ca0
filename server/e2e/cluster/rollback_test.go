package cluster

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// While the version is pinned, each release opens the table that the other release has stored. The latest release would
// remove a table whose file lock lacks the mark.

func TestUpgradeAndRollbackKeepTheTableOfASingleNode(t *testing.T) {
	t.Parallel()
	c := withoutPeers(t, stiled, pinned)
	stateDir := c.Node(1).StateDir()
	c.start(1)
	c.active(1)
	for _, program := range []string{released(t, "stiled"), stiled} {
		held := c.hold(1, 3, time.Hour)
		c.stop(1)
		c = withoutPeers(t, program, "--state-dir", stateDir)
		c.start(1)
		c.active(1)
		c.released(1, held)
	}
}

func TestUpgradeAndRollbackOfAllNodesAtOnceKeepTheTable(t *testing.T) {
	t.Parallel()
	c := releasedCluster(t, "sync")
	old := c.Node(1).Binary
	c.restartAll(stiled, pinned)
	for _, program := range []string{old, stiled} {
		held := c.hold(1, 10, time.Hour)
		c.restartAll(program)
		c.released(1, held)
	}
}

// An operator may take the pid in that file for stale. The latest release needs the mark again for a rollback.
func TestAnEmptiedLockFileCostsNoLock(t *testing.T) {
	t.Parallel()
	c := withoutPeers(t, stiled, pinned)
	stateDir := c.Node(1).StateDir()
	c.start(1)
	c.active(1)
	held := c.hold(1, 3, time.Hour)
	c.Node(1).Kill()
	ok(t, os.Truncate(filepath.Join(stateDir, "lock"), 0))

	c.start(1)
	c.active(1)
	c.stillHeld(1, held)
	c.Node(1).Kill()
	c = withoutPeers(t, released(t, "stiled"), "--state-dir", stateDir)
	c.start(1)
	c.active(1)
	c.released(1, held)
}

// restartAll kills the nodes that run, and starts all nodes with a program.
func (c *cluster) restartAll(program string, flags ...string) {
	c.t.Helper()
	for _, n := range c.Nodes() {
		if n.Running() {
			n.Kill()
		}
		n.Binary = program
	}
	for _, n := range c.Nodes() {
		c.start(n.ID, flags...)
	}
	c.settled(1)
}
