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
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
	"github.com/stile-lock/stile/server/internal/storage/tablefile"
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
	err := s.startWithFiles(lc, host.Memory)
	if err != nil || cfg.Self >= 0 {
		return err
	}
	return s.awaitActive()
}

// startWithFiles opens the files of the node's mode, and starts the node with the driver of that mode. memory is that of Host.
func (s *Service) startWithFiles(lc clusterloop.Config, memory int64) error {
	cfg := s.cfg
	home := tablefile.Home{StateDir: cfg.StateDir, Store: lc.Store, Logger: s.log}
	if cfg.Durability == contract.Quorum {
		return s.startInQuorumMode(lc, home, memory)
	}
	err := refuseRaftLog(cfg.StateDir)
	if err != nil {
		return err
	}
	if cfg.Durability == contract.Disk {
		table, saved, err := home.Open(clusterloop.BootClock)
		if err != nil {
			return err
		}
		return s.startNode(lc, &clusterloop.Stored{Saved: saved, Table: table}, memory)
	}
	saved, err := s.readOldTable(home)
	if err != nil {
		return err
	}
	err = s.startNode(lc, &clusterloop.Priority{Saved: saved}, memory)
	if err != nil || saved == nil {
		return err
	}
	return home.Remove() // the locks are in memory now
}

func (s *Service) startInQuorumMode(lc clusterloop.Config, home tablefile.Home, memory int64) error {
	if !raftlog.Exists(home.StateDir) {
		_, err := s.readOldTable(home)
		if err != nil {
			return err
		}
	}
	log, err := openQuorumLog(s.cfg, s.log)
	if err != nil {
		return err
	}
	err = s.setAsideOlderTable() // only now is the log surely readable, and on the disk
	if err != nil {
		return err
	}
	driver := &clusterloop.Quorum{Log: log}
	s.logStatus = driver.LogStatus
	return s.startNode(lc, driver, memory)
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
