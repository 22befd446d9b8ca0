package procedures

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// A listChange adds, replaces or removes a node.
type listChange struct {
	from []int // the machines of the old list; nil: the usual three
	to   []int // the machines of the new list
	dead bool  // the removed node has crashed before the procedure
}

// changingCluster is a cluster during a listChange.
type changingCluster struct {
	*cluster
	kept, added, removed []*rig.Node
	handedOff            bool
}

func (change listChange) follow(t *testing.T, mode string) *cluster {
	c := &changingCluster{cluster: newCluster(t, mode, documentedSettings(t))}
	if change.from != nil {
		c.list = c.machines(change.from...)
	}
	c.setUp()
	list := c.machines(change.to...)
	c.added = without(list, c.list)
	c.removed = without(c.list, list)
	c.kept = without(list, c.added)
	if change.dead {
		c.removed[0].Kill()
	}

	c.follow("cluster.md", "Add, replace or remove a node", c.firstSteps())
	c.list = list
	if mode == "quorum" {
		c.follow("cluster.md", "In quorum mode", c.quorumSteps())
	} else {
		c.follow("cluster.md", "In async or sync mode", c.asyncSteps())
	}
	return c.cluster
}

func without(nodes, others []*rig.Node) []*rig.Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *rig.Node) bool { return slices.Contains(others, n) })
}

func (c *changingCluster) firstSteps() []step {
	return []step{
		{"Before any new node runs, add its address to the clients' lists, because the node can become active at once.", func() {
			c.clientAddrs = addrsOf(slices.Concat(c.list, c.added))
		}},
		{"Restart each client at a moment when it holds no lock. Remove the old addresses only after the change.", func() {
			c.restartClients(rereadsFiles)
			c.restartClients(readsFilesOnce)
		}},
		{"Check that `stile status` reports no problems, except those caused by a node that you are removing.", func() {
			until(c.t, c.checkKeptNodes)
		}},
	}
}

func (c *changingCluster) quorumSteps() []step {
	return []step{
		{"Start the new nodes with the new list and empty state directories. They copy the locks, but they don't vote yet. " +
			"If you are removing the active node, the new nodes stay `joining` until step 3.", c.startAdded},
		{"Restart the nodes that you keep with the new list, one at a time. Wait until each node's `/readyz` returns 200.", func() {
			c.restart(c.kept)
		}},
		{"If you are removing the active node, move the active role to a node that is in both lists.", func() {
			until(c.t, c.handOff)
		}},
		{"Wait until the active node logs `members changed` with exactly the ids of the new list.", func() {
			until(c.t, c.checkMembers)
			if !c.handedOff {
				c.awaitFirstActive()
			}
		}},
		{"Then stop and disable the nodes that you are removing.", c.stopRemoved},
	}
}

func (c *changingCluster) asyncSteps() []step {
	return []step{
		{"Stop and disable the nodes that you are removing. With the old list, they would rejoin the cluster.", c.stopRemoved},
		{"If only one node is still running, start the new node first, with the new list. " +
			"Wait until `stile status` shows it as a standby that is ready.", func() {
			if len(c.kept) == 1 {
				c.start(c.added[0])
				until(c.t, c.checkReadyStandby)
			}
		}},
		{"Restart the nodes that you keep with the new list, one at a time. Wait until each node's `/readyz` returns 200.", func() {
			c.restart(c.kept)
		}},
		{"Start the new nodes that are not running yet.", func() {
			c.startAdded()
			c.awaitFirstActive()
		}},
	}
}

func (c *changingCluster) startAdded() {
	for _, n := range c.added {
		if !n.Running() {
			c.start(n)
		}
	}
}

func (c *changingCluster) stopRemoved() {
	for _, n := range c.removed {
		if n.Running() {
			c.stop(n)
		}
	}
}

// checkKeptNodes accepts only the problems that name the host of a dead node, or that say that it was the only peer.
func (c *changingCluster) checkKeptNodes() error {
	dead := slices.IndexFunc(c.removed, func(n *rig.Node) bool { return !n.Running() })
	if dead < 0 {
		return c.checkStatus()
	}
	host, _, _ := strings.Cut(c.removed[dead].Advertise, ":")
	output, _ := c.command(c.list, "status")
	if !strings.Contains(output, "\n! ") {
		return fmt.Errorf("stile status does not name the dead node:\n%s", output)
	}
	for line := range strings.Lines(output) {
		aboutDead := strings.Contains(line, host) || len(c.kept) == 1 && strings.Contains(line, "reaches no peer")
		if strings.HasPrefix(line, "! ") && !aboutDead {
			return fmt.Errorf("stile status has a problem with another node:\n%s", output)
		}
	}
	return nil
}

// checkReadyStandby reads the new node's row of the status. The status fails anyway, because the kept node lists the old one.
func (c *changingCluster) checkReadyStandby() error {
	output, _ := c.command(c.list, "status")
	row := regexp.MustCompile(regexp.QuoteMeta(c.added[0].Advertise) + ` +standby +redirected +yes `)
	if !row.MatchString(output) {
		return fmt.Errorf("the new node is no standby that is ready:\n%s", output)
	}
	return nil
}

// handOff fails while the successor, which has just started, is not in sync.
func (c *changingCluster) handOff() error {
	if c.activeAmong(c.list) != nil {
		return nil
	}
	if c.activeAmong(c.removed) == nil {
		return errors.New("no node is active")
	}
	c.handedOff = true
	_, err := c.command(slices.Concat(c.removed, c.kept), "handoff", strconv.Itoa(idOf(c.kept[0])))
	return err
}

func (c *changingCluster) checkMembers() error {
	var ids []int
	for _, n := range c.list {
		ids = append(ids, idOf(n))
	}
	slices.Sort(ids)
	line := fmt.Sprintf(`msg="members changed" ids="%d"`, ids)
	active := c.activeAmong(c.list)
	if active == nil || !active.Said(line) {
		return errors.New("no active node has logged " + line)
	}
	return nil
}
