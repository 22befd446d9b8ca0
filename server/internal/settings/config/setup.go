package config

import (
	"fmt"
	"path/filepath"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/system/disk"
)

// onePeerCure is for a list of peers with one entry. Replicas that each list only themselves, or only their shared
// name, are separate clusters.
const onePeerCure = "list every node of the cluster by an address of its own, not by that of a Service or a load balancer, " +
	"or remove --peers if this is the only node"

// Tests replace isInMemory.
var isInMemory = disk.IsInMemory

// warnOfSetup warns of set-ups that look healthy until a node fails, or until a second client comes.
// A node that only this machine can reach is taken for a test.
func (c *Config) warnOfSetup(servesOthers bool) {
	isQuorum := c.Durability == contract.Quorum
	if isQuorum && len(c.PeerList) == 2 {
		c.Warnings = append(c.Warnings, "two nodes in quorum mode have no failover, because a majority needs both, so no lock is granted "+
			"while either is down: add a third node")
	}
	if servesOthers && len(c.PeerList) == 1 {
		c.Warnings = append(c.Warnings, fmt.Sprintf("--peers has only %s, so this node is a cluster of its own, "+
			"and any other node would grant the same keys: %s", c.PeerList[0].Addr, onePeerCure))
	}
	logDir := filepath.Join(c.StateDir, "wal") // it may have a volume of its own
	stored := "the Raft log"
	if !isQuorum {
		logDir, stored = c.StateDir, "the lock table"
	}
	if servesOthers && c.Durability != contract.Memory && isInMemory(logDir) {
		c.Warnings = append(c.Warnings, fmt.Sprintf("%s in --state-dir %s is in memory (tmpfs), so held keys can be granted again once all nodes "+
			"have been rebooted or replaced: use a persistent disk or volume", stored, c.StateDir))
	}
}

// errOnePeer replaces the advice on --advertise, which would let each replica start as a cluster of its own.
func (c *Config) errOnePeer() error {
	return fmt.Errorf("--peers has only %s, and that is not the address of this node (--advertise, or else --listen): %s", c.PeerList[0].Addr, onePeerCure)
}
