package node

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/histogram"
	"github.com/stile-lock/stile/server/internal/peers/clusterloop"
	"github.com/stile-lock/stile/server/internal/peers/transport"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/storage/audit"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
	"github.com/stile-lock/stile/server/internal/storage/tablefile"
)

// RuntimeConfig has the settings of a node, and what it needs beside them. All is required.
type RuntimeConfig struct {
	*config.Config
	Addr    net.Addr // that the node listens on
	Store   *fencing.Store
	Wall    func() time.Time // the clock that epochs come from
	Log     *slog.Logger
	History *History // gets the changes of the role
	// Quorum is the log of a node with --replication quorum, nil for others.
	Quorum *raftlog.Log
	// Table stores the lock table in sync mode. It is nil in other modes, and for a node that is to forget its locks.
	Table *tablefile.Writer
	// Saved is the table to start with, nil if there is none.
	Saved *cluster.Saved
	// Memory is how many bytes the process may use; 0: no limit is known.
	Memory int64
	// Audit is the audit log, nil if there is none.
	Audit *audit.Log

	// Clock and Dial are nil, except for a test on virtual time. Clock is monotonic and above 0,
	// and Dial connects to a peer.
	Clock func() time.Duration
	Dial  func(ctx context.Context, addr string) (net.Conn, error)
}

const (
	// holdSlack is how much longer than the failure timeout a request is kept. In
	// that time another node becomes active.
	holdSlack = time.Second
	// maxHold is less than the 3 s after which clients give up a connection that does
	// not answer (SPEC.md 13.3).
	maxHold = 2500 * time.Millisecond
)

// Runtime is a running node of a cluster.
type Runtime struct {
	node *Node
	loop *clusterloop.Loop
}

// NewRuntime starts a node. It serves no connection until Node().Serve is called.
func NewRuntime(cfg RuntimeConfig) (*Runtime, error) {
	loop := newLoop(cfg)
	n := New(Config{
		Config: loop.Settings(), Tokens: loop.NextToken, Cluster: clusterOf(loop),
		Log: cfg.Log, Audit: cfg.Audit,
	})
	rt := &Runtime{node: n, loop: loop}
	n.forwarder = rt.newForwarder()
	err := loop.Start(nodeInLoop{Table: n.Table(), events: cfg.History, wall: cfg.Wall, memory: cfg.Memory}, n.admit)
	if err != nil {
		return nil, err
	}
	if cfg.Memory > 0 {
		go n.watchMemory(cfg.Memory, loop.Halting())
	}
	return rt, nil
}

func newLoop(cfg RuntimeConfig) *clusterloop.Loop {
	return clusterloop.New(clusterloop.Config{
		Config: cfg.Config, MaxVersion: maxVersion(cfg.Config), Addr: cfg.Addr, Store: cfg.Store, Wall: cfg.Wall,
		Log: cfg.Log, Audit: cfg.Audit, Clock: cfg.Clock, Dial: cfg.Dial, RaftLog: cfg.Quorum, Table: cfg.Table, Saved: cfg.Saved,
	})
}

// clusterOf returns nil for a node that keeps no log of changes.
func clusterOf(loop *clusterloop.Loop) *Cluster {
	cfg := loop.Settings()
	stores := cfg.Durability == contract.Disk
	if loop.Alone() && !stores {
		return nil
	}
	c := &Cluster{
		Sync: cfg.Durability.AnswersWait(), Quorum: cfg.Durability == contract.Quorum,
		Alone: loop.Alone(), HoldFor: min(cfg.FailureTimeout+holdSlack, maxHold),
		Kick: loop.KickAll, Peer: loop.Mesh().Accept,
		IsPeer: func(line []byte) bool { return cfg.Self >= 0 && transport.IsFirstLine(line) },
		Clock:  loop.Clock(), PauseLimit: cfg.Heartbeat,
	}
	if stores {
		c.Flush, c.Write = loop.Flush, loop.Write
	}
	return c
}

// nodeInLoop is the clusterloop.Node of a node.
type nodeInLoop struct {
	Table
	events *History
	wall   func() time.Time
	memory int64
}

func (l nodeInLoop) Passed(at time.Duration) { l.n.Passed(at) }
func (l nodeInLoop) SetCutOff(cutOff bool)   { l.n.setCutOff(cutOff) }
func (l nodeInLoop) SetSplit(split bool)     { l.n.setSplit(split) }
func (l nodeInLoop) LinkLost()               { l.n.forwarder.NoteChange() }
func (l nodeInLoop) Problems() []string      { return l.n.problems(l.memory) }

func (l nodeInLoop) RoleChanged(s contract.Status) {
	if s.Waits {
		s.Reason = s.RoleReason
	}
	l.events.Add(Event{Time: l.wall(), Kind: EventRole, Role: s.Role, Reason: s.Reason, Epoch: s.KnownEpoch})
}

func (l nodeInLoop) OtherBecameActive(addr string, epoch uint32) {
	l.events.Add(Event{Time: l.wall(), Kind: EventActive, Active: addr, Epoch: epoch})
}

// Node is the node that serves clients.
func (rt *Runtime) Node() *Node { return rt.node }

// Status returns the state of the cluster as this node sees it.
func (rt *Runtime) Status() (s contract.Status) { return rt.loop.Status() }

// Epoch is the epoch of the tokens that this node grants, 0 if it was never active.
func (rt *Runtime) Epoch() uint32 { return rt.loop.Epoch() }

// TokensUsedUp reports whether no token is left for a grant, as the next epoch can't be
// stored.
func (rt *Runtime) TokensUsedUp() bool { return rt.loop.TokensUsedUp() }

// RecheckPeers has the node find out whether its peers still fit it, after it has reloaded secrets or certificates.
func (rt *Runtime) RecheckPeers() { rt.loop.Mesh().Recheck() }

// PeerConnected reports whether a peer has ever connected to this node.
func (rt *Runtime) PeerConnected() bool { return rt.loop.PeerConnected() }

// Failed delivers the reason why the process must end.
func (rt *Runtime) Failed() <-chan error { return rt.loop.Failed() }

// LoopBusyFor is how long the main loop has been in its present call, 0 if it is waiting for work.
func (rt *Runtime) LoopBusyFor() time.Duration { return rt.loop.BusyFor() }

// Alive returns an error if the main loop stands still, so that only a restart helps.
func (rt *Runtime) Alive() error { return rt.loop.Alive() }

// Responds returns an error if the main loop does not answer within a few seconds. Then Status and
// HandOff would wait for it.
func (rt *Runtime) Responds() error { return rt.loop.Responds() }

// HandOff passes the active role to the node with the id, or to the next one for contract.AnyNode. It returns
// when this node follows that one.
func (rt *Runtime) HandOff(ctx context.Context, to int) (active uint8, err error) {
	return rt.loop.HandOff(ctx, to)
}

// LogStatus is the state of the disk in quorum mode.
type LogStatus struct {
	Bytes, Free int64            // Free is -1 if it is unknown
	Writes      histogram.Counts // how long each took, with its sync
}

// LogStatus returns nil in other modes.
func (rt *Runtime) LogStatus() *LogStatus {
	w := rt.loop.Writer()
	if w == nil {
		return nil
	}
	space := w.Space()
	s := &LogStatus{Bytes: space.Log, Free: space.Free}
	if !space.Reported() {
		s.Free = -1
	}
	w.AddWritesTo(&s.Writes)
	return s
}

// Shutdown hands off the role, answers all waiting clients, and stops. If ctx ends
// first, it closes the remaining connections and returns the error of ctx.
func (rt *Runtime) Shutdown(ctx context.Context) error {
	rt.loop.Leave(ctx)
	rt.node.forwarder.Linger(ctx)
	err := rt.node.Shutdown(ctx)
	rt.warnOfHeldLocks()
	rt.Close()
	return err
}

// Kill ends the node as the end of its process would: clients and peers are told nothing.
func (rt *Runtime) Kill() {
	rt.node.closeListeners()
	rt.node.slots.each((*conn).cut)
	rt.Close()
	now, cancel := context.WithCancel(context.Background())
	cancel()
	_ = rt.node.Shutdown(now) // it may have to cut what was accepted meanwhile
}

// Close stops the loop and closes all links at once, without a handoff.
func (rt *Runtime) Close() {
	rt.loop.Halt()
	rt.node.forwarder.Close()
	rt.loop.Close()
}
