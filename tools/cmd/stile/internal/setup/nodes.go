package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A listChange leads from one list of nodes and its mode to another.
type listChange struct {
	old, kept, added, removed []node
	oldMode, mode             string
}

func newListChange(old, list []node, oldMode, mode string) listChange {
	return listChange{
		old: old, kept: among(list, old), added: without(list, old), removed: without(old, list),
		oldMode: oldMode, mode: cmp.Or(mode, oldMode),
	}
}

func (l listChange) changesList() bool { return len(l.added)+len(l.removed) > 0 }

func (l listChange) changesMode() bool { return l.mode != l.oldMode }

func (l listChange) growsFromOne() bool { return len(l.old) == 1 && len(l.added) > 0 }

// ChangeNodes gives the cluster a new list of nodes, and returns the next steps. An empty mode stays as it is.
func ChangeNodes(ctx context.Context, name string, hosts []string, mode string) (string, error) {
	list, err := parseNodes(hosts)
	if err != nil {
		return "", err
	}
	return change(ctx, name, func(c *cluster) (*plan, error) { return c.changeNodes(list, mode) })
}

func (c *cluster) changeNodes(list []node, mode string) (*plan, error) {
	oldMode, err := c.readMode()
	if err != nil {
		return nil, err
	}
	old := c.Nodes
	err = c.setNodes(list)
	if err != nil {
		return nil, err
	}
	if c.GrewFrom != "" && slices.Equal(c.Nodes, old[:1]) {
		return c.undoGrowth(old, mode)
	}
	l := newListChange(old, c.Nodes, oldMode, mode)
	err = l.check(c.Nodes)
	if err != nil {
		return nil, fmt.Errorf("%w. Nothing was changed, and the list is still %s", err, names(old))
	}
	p := new(plan)
	if !l.changesList() && !l.changesMode() {
		p.say("%s has this list and this mode already, so nothing was changed. The steps of the last change are in %s.", c.dir.name, c.dir.path(stepsFile))
		return p, nil
	}
	p.say("The steps lead from %s in %s mode to %s in %s mode.", names(old), oldMode, names(c.Nodes), l.mode)
	p.say("If that is wrong, take none of them, and first go back with: %s", c.nodesCommand(old, oldMode))
	switch {
	case l.growsFromOne():
		c.GrewFrom = oldMode
	case l.changesList():
		c.GrewFrom = ""
	}
	err = c.writeNodes(p, l)
	if err != nil {
		return nil, err
	}
	return p, c.addNodeSteps(p, l)
}

func (c *cluster) nodesCommand(list []node, mode string) string {
	hosts := each(list, func(n node) string { return quote(n.String()) })
	return "stile setup nodes " + quote(c.dir.name) + " " + strings.Join(hosts, " ") + " --replication " + mode
}

// undoGrowth takes back a mistyped way from one node to more. The former list undoes any other change by itself, but a running
// cluster can't shrink to one node.
func (c *cluster) undoGrowth(old []node, mode string) (*plan, error) {
	settings := []setting{replication(cmp.Or(mode, c.GrewFrom))}
	c.GrewFrom = ""
	for _, s := range c.peerSettings(old[0]) {
		settings = append(settings, setting{name: s.name})
	}
	p := new(plan)
	p.say("%s is back at the single node %s.", c.dir.name, c.Nodes[0])
	_, err := c.updateURLs(p, old)
	p.add("Install nothing. This is right only if you have not started the other nodes, because a running cluster can't shrink to one node. " +
		"If they run, give this command their list again, and ignore its steps.")
	return p, errors.Join(err, c.set(c.Nodes[0], settings), c.updateTargets(new(plan), old))
}

// check has the rules of docs/cluster.md.
func (l listChange) check(list []node) error {
	for _, added := range l.added {
		for _, removed := range l.removed { // both run for a while
			err := checkPair(removed, added)
			if err != nil {
				return err
			}
		}
	}
	isMajority := 2*len(l.kept) > max(len(l.old), len(list))
	switch {
	case len(l.kept) == 0:
		return errors.New("the new list keeps no node, so no node could pass the locks on: replace the nodes one at a time, or see " + manual + "cluster.md#change-all-addresses")
	case !slices.Equal(l.kept, among(l.old, list)):
		return errors.New("the nodes that you keep must keep their order: to choose the active node, use stile handoff")
	case l.growsFromOne() && list[0] != l.old[0]:
		return fmt.Errorf("only %s has the locks, so it must be the first in the list", l.old[0])
	case l.growsFromOne() || !l.changesList():
		return nil
	case l.changesMode():
		return errors.New("the list and the mode can't change together: change the list first, and then run this command again with --replication")
	case len(list) == 1:
		return errors.New("a cluster can't shrink to one node, because another node must serve while that one restarts: keep at least two")
	case l.mode == quorumMode && !isMajority:
		return fmt.Errorf("in quorum mode, the nodes that you keep must be a majority of both lists, but you keep %d of %d, in a list of %d: add or replace fewer nodes at a time", len(l.kept), len(l.old), len(list))
	}
	return nil
}

// changedSettings returns the settings of a kept node that the change is about.
func (c *cluster) changedSettings(n node, l listChange) (settings []setting) {
	switch {
	case l.growsFromOne():
		settings = c.peerSettings(n)
	case l.changesList():
		settings = []setting{c.peers()}
	}
	if l.changesMode() {
		settings = append(settings, replication(l.mode))
	}
	return settings
}

// writeNodes keeps the folders of removed nodes, which may have an operator's settings or a running node's state.
func (c *cluster) writeNodes(p *plan, l listChange) error {
	for _, n := range l.kept {
		err := c.set(n, c.changedSettings(n, l))
		if err != nil {
			return err
		}
	}
	if len(l.added) == 0 {
		return nil
	}
	for _, n := range l.added {
		err := c.writeNewNode(n, l.kept[0], l.mode)
		if err != nil {
			return err
		}
	}
	return c.issue(p, l.added)
}

// writeNewNode gives a node the secrets, the accounts and the settings of a kept one, as the operator may have changed them.
// A node that returns keeps its key and its settings.
func (c *cluster) writeNewNode(n, model node, mode string) error {
	secrets, err := c.dir.list(model.file(secretsFolder))
	if err != nil {
		return err
	}
	shared := []string{accountsFile}
	for _, name := range secrets {
		shared = append(shared, secretsFolder+"/"+name)
	}
	shared = slices.DeleteFunc(shared, func(file string) bool { return file == keyFile || file == certFile })

	ownKey, err := c.dir.readIfThere(n.file(keyFile))
	if err != nil {
		return err
	}
	settings := append(c.peerSettings(n), replication(mode))
	if ownKey == nil {
		shared = append(shared, settingsFile)
		settings = append(settings, c.ownSettings(n)...)
		_, err = c.dir.createKey(n.file(keyFile))
		if err != nil {
			return err
		}
	}
	for _, file := range shared {
		content, err := c.dir.read(model.file(file))
		if err != nil {
			return err
		}
		c.dir.write(n.file(file), content)
	}
	return c.set(n, settings)
}
