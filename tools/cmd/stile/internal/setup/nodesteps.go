package setup

import (
	"fmt"
	"slices"
	"strings"
)

// addNodeSteps follows docs/cluster.md. It also updates the files of the clients and of Prometheus.
func (c *cluster) addNodeSteps(p *plan, l listChange) error {
	needsDowntime := l.growsFromOne() || l.changesMode()
	if needsDowntime {
		c.explainDowntime(p, l)
	} else {
		p.say("The cluster keeps its locks, and keeps serving unless a node is down.")
	}
	p.add("Check the status. Go on only if it reports no problems, except those of a node that you are removing:", c.atOldNodes(l, "status"))
	if len(l.added) > 0 {
		c.addNewMachineSteps(p, l)
	}
	if l.changesList() {
		err := c.addURLStep(p, l)
		if err != nil {
			return err
		}
	}
	switch {
	case needsDowntime:
		c.addDowntimeSteps(p, l)
	case l.mode == quorumMode:
		c.addQuorumSteps(p, l)
	default:
		c.addPrioritySteps(p, l)
	}
	c.addCheck(p)
	if !l.changesList() {
		return nil
	}
	return c.updateTargets(p, l.old)
}

// atOldNodes returns a command for the admin ports of the old list, because the operators' URL has the new one.
func (c *cluster) atOldNodes(l listChange, arguments string) string {
	return "STILE_ADMIN_ADDRS=" + quote(strings.Join(each(l.old, node.adminAddress), ",")) + " " + c.stile(operatorsURL, arguments)
}

func (c *cluster) addNewMachineSteps(p *plan, l listChange) {
	model := l.kept[0]
	p.add(fmt.Sprintf("Look at %s in the folder of each new node, such as %s. It has the settings of %s. Correct any that name that node, and add "+
		"any that you have made only on its machine. A new node's state directory must be empty, so move away what it has from an earlier time.",
		settingsFile, c.dir.path(l.added[0].folder()), c.dir.path(model.folder())))
	if c.isLoopback() {
		return
	}
	c.addMachineSteps(p, l.added)
	shared := ssh(model, fmt.Sprintf("sudo tar -C /etc/stile -c --exclude %s --exclude %s %s %s", certFile, keyFile, accountsFile, secretsFolder))
	p.add("Copy the secrets and the accounts that are in force, in case you have changed them on the nodes:",
		each(l.added, func(n node) string { return shared + " | " + ssh(n, "sudo tar -C /etc/stile -x") })...)
}

func (c *cluster) addURLStep(p *plan, l listChange) error {
	updated, err := c.updateURLs(p, l.old)
	text := "Give every client and operator the addresses " + addressesOf(c.Nodes) + ", and restart each client at a moment when it holds no lock."
	if len(updated) > 0 {
		text += " The new URLs are in " + strings.Join(updated, ", ") + "."
	}
	if len(l.removed) > 0 {
		text += " A client with the option only_listed also needs " + names(l.removed) + " until the end of these steps."
	}
	p.add(text)
	return err
}

// installSettings returns the commands that give a kept node its changed settings, and leave its others alone.
func (c *cluster) installSettings(n node, l listChange) []string {
	var entries []string
	for _, s := range c.changedSettings(n, l) {
		entries = append(entries, settingsFile+":"+s.name)
	}
	return c.install([]node{n}, entries...)
}

func (c *cluster) awaitReady(n node) string { return until(c.machines().stiled(n, "--check readyz")) }

func (c *cluster) addRestartStep(p *plan, l listChange) {
	var commands []string
	for _, n := range l.kept {
		commands = append(commands, c.installSettings(n, l)...)
		commands = append(commands, c.machines().restart(n), c.awaitReady(n))
	}
	p.add("Restart the nodes that you keep with the new list, one at a time:", commands...)
}

func (c *cluster) addStartStep(p *plan, text string, nodes []node) {
	if len(nodes) > 0 {
		p.add(text, each(nodes, c.machines().start)...)
	}
}

func (c *cluster) addRemovalStep(p *plan, l listChange) {
	if len(l.removed) > 0 {
		p.addIndependent("Stop the removed nodes for good. If a machine is down, do that before it returns to the network:", each(l.removed, c.machines().disable)...)
	}
}

func (c *cluster) addQuorumSteps(p *plan, l listChange) {
	c.addStartStep(p, "Start the new nodes:", l.added)
	c.addRestartStep(p, l)
	if len(l.removed) == 0 {
		return
	}
	successor := l.kept[0]
	var ids []int
	for _, n := range c.Nodes {
		ids = append(ids, n.ID)
	}
	slices.Sort(ids)
	p.add("Move the active role to a node that you keep, and wait until the members are those of the new list:",
		until(c.atOldNodes(l, fmt.Sprintf("handoff %d", successor.ID))),
		until(fmt.Sprintf("%s | grep 'members changed' | tail -n 1 | grep -F '%d'", c.machines().log(successor), ids)))
	c.addRemovalStep(p, l)
}

// addPrioritySteps is for sync and async mode, in which another node must serve during each restart.
func (c *cluster) addPrioritySteps(p *plan, l listChange) {
	c.addRemovalStep(p, l)
	later := l.added
	if len(l.kept) == 1 {
		first := l.added[0]
		later = l.added[1:]
		p.add("Start a new node, and wait until it has the locks:", c.machines().start(first), c.awaitReady(first))
	}
	c.addRestartStep(p, l)
	c.addStartStep(p, "Start the new nodes:", later)
}

func (l listChange) keepsLocks() bool {
	return l.foundsQuorum() || l.oldMode == syncMode && l.mode == syncMode
}

// foundsQuorum reports whether the first node begins a new cluster with its stored locks after the downtime.
func (l listChange) foundsQuorum() bool { return l.mode == quorumMode && l.oldMode != asyncMode }

func (l listChange) recommendsQuorum() bool {
	return l.growsFromOne() && len(l.added) >= 2 && l.mode == syncMode
}

func (c *cluster) explainDowntime(p *plan, l listChange) {
	p.explainMode(l.mode, len(c.Nodes))
	if l.recommendsQuorum() {
		p.say("We recommend quorum mode for three or more nodes. To get it, go back as above, and then run: %s", c.nodesCommand(c.Nodes, quorumMode))
	}
	outcome := "The locks survive, unless their leases end meanwhile."
	if !l.keepsLocks() {
		outcome = "The change can free all locks, and lose the records of once jobs, which then run again in their period."
	}
	p.say("This change needs downtime: from the stop to the start of the nodes, no client can acquire or renew a lock. %s", outcome)
}

func (c *cluster) addDowntimeSteps(p *plan, l listChange) {
	m := c.machines()
	lastFirst := slices.Clone(l.kept)
	slices.Reverse(lastFirst) // each node hands its role on, so the first one ends with all locks
	p.add("The downtime begins. Stop the nodes in this order:", each(lastFirst, m.stop)...)
	if !l.keepsLocks() {
		p.add("Wait until the clients that held locks have finished their work.")
	}
	c.addRepairSteps(p, l)
	var commands []string
	for _, n := range l.kept {
		commands = append(commands, c.installSettings(n, l)...)
	}
	if len(commands) > 0 {
		p.add("Install the new settings:", commands...)
	}
	p.add("Start the nodes in this order, which ends the downtime:", each(c.Nodes, m.start)...)
}

// addRepairSteps prepares the stopped nodes' state directories. They still have their old settings, so the operator can
// start them again if a command refuses.
func (c *cluster) addRepairSteps(p *plan, l listChange) {
	m, first := c.machines(), l.kept[0]
	discard := func(n node) string { return m.stiled(n, "--discard-log") }
	switch {
	case l.oldMode == quorumMode && l.mode == quorumMode:
		p.add("Let the existing node found the new cluster. Ignore its warning about lost changes, because a single node's log is complete:",
			m.stiled(first, "--force-new-cluster"))
	case l.foundsQuorum():
		p.add("Let the first node found the new cluster with its locks. If it says that it may lack locks, start all nodes, wait until "+
			"the status reports no problems, and stop them again as above:", m.stiled(first, "--force-new-cluster"))
		if others := l.kept[1:]; len(others) > 0 {
			p.add("Discard the other nodes' copies of the locks:", each(others, discard)...)
		}
	case l.oldMode == quorumMode:
		p.add("Discard the locks of the old mode:", each(l.kept, discard)...)
	}
}
