package main

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/admin"
	"github.com/stile-lock/stile/server/cluster"
	"github.com/stile-lock/stile/server/config"
	"github.com/stile-lock/stile/server/fencing"
	"github.com/stile-lock/stile/server/internal/audit"
	"github.com/stile-lock/stile/server/node"
)

// running is a node with what the admin server shows of it.
type running struct {
	*node.Runtime
	history       *node.History
	audit         *audit.Log                           // nil: there is none
	failedReloads atomic.Pointer[[]admin.FailedReload] // nil: nothing was reloaded yet
}

// check takes the lock of every shard of the lock table and runs a function in the
// cluster's loop: it hangs if one of them is stuck.
func (r *running) check() {
	r.Node().Status()
	r.Status()
}

func start(cfg *config.Config, store *fencing.Store, l net.Listener, log *slog.Logger) (*running, error) {
	r := &running{history: new(node.History)}
	rc := node.RuntimeConfig{Config: cfg, Addr: l.Addr(), Store: store, Wall: time.Now, Log: log, History: r.history, Memory: limitMemory(log)}
	if err := node.CheckVersion(cfg, store.Version()); err != nil {
		return nil, err
	}
	if cfg.AuditLog != "" {
		var err error
		if r.audit, err = audit.Open(cfg.AuditLog, cfg.AuditPrefixes, log); err != nil {
			return nil, fmt.Errorf("--audit-log: %w; give a file in a directory that the node can write", err)
		}
		rc.Audit = r.audit
	}
	if cfg.Replication == "quorum" {
		var err error
		if rc.Quorum, err = node.OpenQuorumLog(cfg, log); err != nil {
			return nil, err
		}
	} else if err := node.RefuseLaterLog(cfg.StateDir); err != nil {
		return nil, err
	} else if node.HasQuorumLog(cfg.StateDir) {
		return nil, fmt.Errorf("%w: state directory %s has the locks of quorum mode, which this node would grant again: "+
			"set --replication quorum, or run stiled --discard-log to leave that mode", node.ErrSettings, cfg.StateDir)
	}
	r.Runtime = node.NewRuntime(rc)
	if cfg.Self < 0 {
		if err := r.awaitActive(); err != nil {
			r.Close()
			return nil, err
		}
	}
	return r, nil
}

// awaitActive returns when a node without peers is active, which takes a saved epoch.
// It retries a failing disk for some seconds.
func (r *running) awaitActive() error {
	for begin := time.Now(); ; {
		switch s := r.Status(); {
		case s.Role == cluster.Active.String():
			return nil
		case s.CannotPersist && time.Since(begin) > 10*time.Second:
			return errors.New("the state directory can't be written: see the error above")
		}
		time.Sleep(time.Millisecond)
	}
}
