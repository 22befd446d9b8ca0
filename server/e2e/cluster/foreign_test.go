package cluster

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// These tests follow "A foreign table" in docs/guarantees.md. Node 1 of the rig is the first of the list.

// runAlone lets a single node run in the state directory of a node, and take some locks. It returns that node, stopped.
func (c *cluster) runAlone(id int, keys ...string) *cluster {
	c.t.Helper()
	single := withoutPeers(c.t, stiled, "--state-dir", c.Node(id).StateDir())
	single.start(1)
	single.active(1)
	for _, key := range keys {
		answers(c.t, single.dial(1), "A "+key+" -1 3600", "A "+key+" ")
	}
	single.stop(1)
	return single
}

// exitsAsForeign expects the node to end with the status that systemd doesn't restart, and to name the table's owner.
func (c *cluster) exitsAsForeign(id int, owner string) {
	c.t.Helper()
	status, err := c.Node(id).Wait(rig.Patience)
	ok(c.t, err)
	_, log, _ := strings.Cut(c.Logs(), fmt.Sprintf("== node %d,", id))
	log, _, _ = strings.Cut(log, "== node ")
	explains := strings.Contains(log, "it belongs to "+owner) && strings.Contains(log, "--discard-log")
	if status != 2 || !explains || strings.Contains(log, `"this node is active"`) {
		c.t.Errorf("node %d ended with status %d:\n%s", id, status, log)
	}
}

func TestFormerSingleNodeJoinsACluster(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, false)
	c.start(1)
	c.start(2)
	c.active(1)
	held := c.hold(1, 5, time.Hour)
	single := c.runAlone(3, "foreign")
	c.start(3)
	c.exitsAsForeign(3, "the single node "+single.Node(1).Listen)
	c.stillHeld(1, held)
	answers(t, c.dial(1), "A foreign -1 3600", "A foreign ")

	single.start(1)
	single.active(1)
	answers(t, single.dial(1), "A foreign -1 3600", "T foreign")
	single.stop(1)

	ok(t, c.Node(3).Launch("--discard-log"))
	status, err := c.Node(3).Wait(rig.Patience)
	if err != nil || status != 0 {
		t.Fatalf("--discard-log ended with status %d: %v", status, err)
	}
	c.start(3)
	c.settled(1)
}

// The foreign table has the latest term. The other nodes don't wait 30 s for its node.
func TestForeignTableStartsWithAllNodes(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, false)
	held := c.hold(1, 5, time.Hour)
	for _, n := range c.Nodes() {
		n.Kill()
	}
	ok(t, c.Node(3).Wipe())
	c.runAlone(3, "foreign")
	for _, id := range []int{3, 2, 1} {
		c.start(id)
	}
	_, err := c.WaitActive(1, 15*time.Second)
	ok(t, err)
	c.stillHeld(1, held)
	answers(t, c.dial(1), "A foreign -1 3600", "A foreign ")
	status, err := c.Node(3).Wait(rig.Patience)
	if err != nil || status != 2 {
		t.Errorf("node 3 ended with status %d: %v", status, err)
	}
}

func TestCopyFromAnotherCluster(t *testing.T) {
	t.Parallel()
	other := startCluster(t, 2, false)
	answers(t, other.dial(1), "A foreign -1 3600", "A foreign ")
	other.stop(2)
	other.stop(1)
	c := newCluster(t, 3, false)
	c.start(1)
	c.start(2)
	c.active(1)
	held := c.hold(1, 5, time.Hour)
	ok(t, os.CopyFS(c.Node(3).StateDir(), os.DirFS(other.Node(1).StateDir())))
	c.start(3)
	c.exitsAsForeign(3, "the cluster "+other.Node(1).Advertise)
	c.stillHeld(1, held)
	answers(t, c.dial(1), "A foreign -1 3600", "A foreign ")
}

func TestUnusedSingleNodesFormACluster(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, false)
	for id := 1; id <= 3; id++ {
		c.runAlone(id)
	}
	ok(t, c.StartAll())
	c.settled(1)
}

func TestTableOfASingleNodeIsKept(t *testing.T) {
	t.Parallel()
	for name, try := range map[string]struct {
		single      int
		order       []int
		othersGrant bool
	}{
		"the first node starts first":                           {single: 1, order: []int{1, 2, 3}},
		"the first node starts after two that grant a lock":     {single: 1, order: []int{2, 3, 1}, othersGrant: true},
		"the last node starts after two that have granted none": {single: 3, order: []int{1, 2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3, false)
			c.runAlone(try.single, "old")
			c.start(try.order[0])
			c.start(try.order[1])
			c.active(try.order[0])
			var held []holder
			if try.othersGrant {
				held = c.hold(try.order[0], 5, time.Hour)
			}
			c.start(try.order[2])
			c.settled(1)
			answers(t, c.dial(1), "A old -1 3600", "T old")
			c.stillHeld(1, held)
		})
	}
}

// Each node begins as a new cluster, because the other one refuses connections.
func TestHalvesOfOneListMerge(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, false)
	for i, key := range []string{"left", "right"} {
		c.start(i + 1)
		c.active(i + 1)
		answers(t, c.dial(i+1), "A "+key+" -1 3600", "A "+key+" ")
		c.stop(i + 1)
	}
	ok(t, c.StartAll())
	c.settled(1)
	answers(t, c.dial(1), "A left -1 3600", "T left")
	answers(t, c.dial(1), "A right -1 3600", "T right")
}
