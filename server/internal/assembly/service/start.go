package service

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/peers/clusterloop"
	"github.com/stile-lock/stile/server/internal/storage/audit"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/system/access"
)

// auditAtExit is how long Close waits for the audit log's disk.
const auditAtExit = time.Second

// startRuntime opens the audit log, and starts the node.
func (s *Service) startRuntime(store *fencing.Store, addr net.Addr, host Host) error {
	cfg, log := s.cfg, s.log
	lc := clusterloop.Config{
		Config: cfg, MaxVersion: maxVersion(cfg), Addr: addr, Store: store, Wall: time.Now, Log: log,
		Clock: host.Clock, Dial: host.Dial,
	}
	if err := checkVersion(cfg, store.Version()); err != nil {
		return err
	}
	if cfg.AuditLog != "" {
		var err error
		if lc.Audit, err = audit.Open(cfg.AuditLog, cfg.AuditPrefixes, log); err != nil {
			remedy := cmp.Or(access.LogFileAdvice(err, cfg.AuditLog), "give a file in a directory that the node can write")
			return fmt.Errorf("--audit-log: %w; %s", err, remedy)
		}
		s.atClose(func() { lc.Audit.Close(auditAtExit) })
	}
	return s.startWithFiles(lc, host.Memory)
}

// startWithFiles opens the files of the node's mode, and starts the node. memory is that of Host.
func (s *Service) startWithFiles(lc clusterloop.Config, memory int64) error {
	cfg := s.cfg
	isQuorum := cfg.Durability == contract.Quorum
	if !isQuorum {
		if err := refuseRaftLog(cfg.StateDir); err != nil {
			return err
		}
	}
	err := s.openTable(&lc)
	if err == nil && isQuorum {
		lc.RaftLog, err = openQuorumLog(cfg, s.log)
	}
	if err != nil {
		return err
	}
	err = s.startNode(lc, memory)
	if err != nil {
		return err
	}
	if lc.Saved != nil && cfg.Durability != contract.Disk {
		err = s.tableHome(lc.Store).Remove() // the locks are in memory now
		if err != nil {
			return err
		}
	}
	if cfg.Self < 0 {
		return s.awaitActive()
	}
	return nil
}

// awaitActive returns when a node without peers is active, which takes a saved epoch.
// It retries a failing disk for some seconds.
func (s *Service) awaitActive() error {
	for begin := time.Now(); ; {
		switch now := s.Status(); {
		case now.Role == contract.Active.String():
			return nil
		case now.CannotPersist && time.Since(begin) > 10*time.Second:
			return errors.New("the state directory can't be written: see the error above")
		}
		select {
		case err := <-s.loop.Failed():
			return fmt.Errorf("can't go on: %w", err)
		case <-time.After(time.Millisecond):
		}
	}
}
