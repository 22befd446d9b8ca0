package service

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/serving/node"
	"github.com/stile-lock/stile/server/internal/storage/audit"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
	"github.com/stile-lock/stile/server/internal/system/access"
)

// auditAtExit is how long Close waits for the audit log's disk.
const auditAtExit = time.Second

// startRuntime opens the node's logs, and starts it.
func (s *Service) startRuntime(store *fencing.Store, addr net.Addr, host Host) error {
	cfg, log := s.cfg, s.log
	rc := node.RuntimeConfig{
		Config: cfg, Addr: addr, Store: store, Wall: time.Now, Log: log, History: &s.history,
		Memory: host.Memory, Clock: host.Clock, Dial: host.Dial,
	}
	if err := node.CheckVersion(cfg, store.Version()); err != nil {
		return err
	}
	if cfg.AuditLog != "" {
		var err error
		if rc.Audit, err = audit.Open(cfg.AuditLog, cfg.AuditPrefixes, log); err != nil {
			remedy := cmp.Or(access.LogFileAdvice(err, cfg.AuditLog), "give a file in a directory that the node can write")
			return fmt.Errorf("--audit-log: %w; %s", err, remedy)
		}
		s.atClose(func() { rc.Audit.Close(auditAtExit) })
	}
	isQuorum := cfg.Durability == contract.Quorum
	if !isQuorum {
		if err := refuseRaftLog(cfg.StateDir); err != nil {
			return err
		}
	}
	err := s.openTable(&rc)
	if err == nil && isQuorum {
		rc.Quorum, err = node.OpenQuorumLog(cfg, log)
	}
	if err != nil {
		return err
	}
	s.runtime, err = node.NewRuntime(rc)
	if err != nil {
		return err
	}
	s.atClose(s.runtime.Close)
	if rc.Saved != nil && rc.Table == nil {
		err = s.tableHome(store).Remove() // the locks are in memory now
		if err != nil {
			return err
		}
	}
	if cfg.Self < 0 {
		return s.awaitActive()
	}
	return nil
}

// refuseRaftLog is for a node that is not in quorum mode.
func refuseRaftLog(stateDir string) error {
	err := raftlog.RefuseLater(stateDir)
	if err != nil || !raftlog.Exists(stateDir) {
		return err
	}
	return fmt.Errorf("%w: state directory %s has the locks of quorum mode, which this node would grant again: "+
		"set --replication quorum, or run stiled --discard-log to leave that mode", raftlog.ErrSettings, stateDir)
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
		case err := <-s.runtime.Failed():
			return fmt.Errorf("can't go on: %w", err)
		case <-time.After(time.Millisecond):
		}
	}
}
