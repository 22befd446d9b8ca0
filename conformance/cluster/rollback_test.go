package cluster

import (
	"testing"
	"time"
)

// The latest release stores no table without a quorum, and leaves the table of this commit as it is. These tests upgrade
// again after such a rollback.

func TestUpgradeIgnoresTheTableFromBeforeARollbackAlone(t *testing.T) {
	t.Parallel()
	upgraded := withoutPeers(t, stiled)
	upgraded.start(1)
	upgraded.active(1)
	upgraded.hold(1, 3, time.Hour)
	upgraded.stop(1)

	old := withoutPeers(t, released(t, "stiled"), "--state-dir", upgraded.Node(1).StateDir())
	old.start(1)
	old.active(1)
	old.released(1, old.hold(1, 3, time.Hour))
	old.stop(1)

	upgraded.start(1)
	upgraded.active(1)
	held := upgraded.hold(1, 3, time.Hour)
	upgraded.Node(1).Kill()
	upgraded.start(1)
	upgraded.active(1)
	upgraded.released(1, held)
}

func TestUpgradeIgnoresTheTablesFromBeforeARollback(t *testing.T) {
	t.Parallel()
	for name, upgrade := range map[string]func(c *cluster){
		"node by node": func(c *cluster) {
			for _, n := range c.Nodes() {
				c.replace(n.ID, stiled)
			}
		},
		"all at once": func(c *cluster) { c.restartAll(stiled) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := releasedCluster(t, unnamedMode)
			old := c.Node(1).Binary
			c.restartAll(stiled)
			held := c.hold(1, 10, time.Hour)
			for _, n := range c.Nodes() {
				c.replace(n.ID, old)
			}
			c.released(1, held)
			upgrade(c)
			held = c.hold(1, 10, time.Hour)
			c.restartAll(stiled)
			c.released(1, held)
		})
	}
}

// restartAll kills the nodes that run, and starts all nodes with a program.
func (c *cluster) restartAll(program string) {
	c.t.Helper()
	for _, n := range c.Nodes() {
		if n.Running() {
			n.Kill()
		}
		n.Binary = program
	}
	ok(c.t, c.StartAll())
	c.settled(1)
}
