package service

import (
	"log/slog"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

const (
	hintForSingleNode = "these locks are lost: to keep locks across a restart, remove --replication async"
	// A standby that could not take over in time may still have some of the locks.
	hintForCluster = "locks that no other node has are lost: restart one node at a time, and wait until it is ready; " +
		"to keep locks when all nodes stop, remove --replication async on all nodes"
)

// warnOfHeldLocks tells the operator of a node that has stopped serving how to avoid the loss of its locks.
// The loop must still run, because only the loop knows whether another node has taken over.
func (s *Service) warnOfHeldLocks() {
	if s.cfg.Durability == contract.Quorum || s.cfg.Durability == contract.Disk {
		return
	}
	held := s.node.Status().Held
	if held == 0 || s.Status().Role != contract.Active.String() {
		return
	}
	hint := hintForSingleNode
	if len(s.cfg.PeerList) > 1 {
		hint = hintForCluster
	}
	s.log.Warn("stopping while locks are held", slog.Int("held", held), slog.String("hint", hint))
}
