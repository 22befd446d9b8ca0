package clusterloop

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/peers/transport"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/storage/audit"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// Config has the settings of a node, and what its loop needs beside them.
type Config struct {
	*config.Config
	MaxVersion int // the highest cluster version that the node speaks

	Addr  net.Addr // that the node listens on
	Store *fencing.Store
	Wall  func() time.Time // the clock that epochs come from
	Log   *slog.Logger
	Audit *audit.Log // nil: there is none

	// Clock and Dial are nil, except for a test on virtual time. Clock is monotonic and above 0, and Dial connects to a peer.
	Clock func() time.Duration
	Dial  func(ctx context.Context, addr string) (net.Conn, error)
}

// Node is the part of a node that serves clients, as the loop uses it.
type Node interface {
	// These are the methods of quorum.Table, except for UseTokens, which the loop implements.
	Now() locktable.Time
	Shards() int
	ShardOf(keyHash uint64) int
	With(shard int, f func(*locktable.Shard))
	NewShard(shard int) *locktable.Shard
	SetLog(*replication.Log)
	SetMode(mode contract.Mode, active string)
	Committed(pos uint64)
	Abandon()
	Reset()

	// Written is that of cluster.Environment.
	Written(pos uint64)

	// Passed tells when the member has last looked at the clock.
	Passed(at time.Duration)
	// SetCutOff tells whether the active node is out of reach.
	SetCutOff(cutOff bool)
	// SetVersion tells the cluster version.
	SetVersion(version int)
	// SetSplit tells whether another node may be active beside this one.
	SetSplit(split bool)
	// SetDiskFull tells whether new locks are refused for lack of disk space. filler names what fills the disk, or is empty.
	SetDiskFull(full bool, filler string)
	// LinkLost tells that a link with a peer has ended. Unlike the other methods, any goroutine calls it.
	LinkLost()

	// RoleChanged and OtherBecameActive tell of events for operators.
	RoleChanged(status contract.Status)
	OtherBecameActive(addr string, epoch uint32)
	// Problems returns the limits at which the node refuses clients.
	Problems() []string
}

// New returns a loop that does nothing before Start. The driver must be the one for the durability of the settings.
func New(cfg Config, driver Driver) *Loop {
	if cfg.Clock == nil {
		cfg.Clock = clock
	}
	cfg.Config = new(*cfg.Config) // some settings are changed below
	l := &Loop{
		cfg: cfg, driver: driver, incarnation: rand.Uint64() | 1,
		posts: make(chan func(time.Duration), maxPosted), frames: make(chan func(time.Duration)),
		wake: make(chan struct{}, 1), soon: make(chan func(time.Duration), 1),
		mayEnd: make(chan struct{}), quit: make(chan struct{}), ended: make(chan struct{}), failed: make(chan error, 1),
	}
	if cfg.Self < 0 {
		// A cluster of one, without heartbeats to wait for.
		l.peers = contract.List{{Addr: cfg.Addr.String()}}
		l.self = l.peers[0]
		cfg.Heartbeat, cfg.FailureTimeout = 4*time.Second, time.Minute
	} else {
		l.peers, l.self = cfg.PeerList, cfg.PeerList[cfg.Self]
		cfg.Advertise = l.self.Addr
	}
	l.mesh = l.newMesh()
	return l
}

// Settings returns the settings with the changes that New has made. The node must use these.
func (l *Loop) Settings() *config.Config { return l.cfg.Config }

// Self is the id of this node.
func (l *Loop) Self() uint8 { return l.self.ID }

// Alone reports whether no other node can join, and there is no Raft log.
func (l *Loop) Alone() bool { return l.cfg.Self < 0 && l.cfg.Durability != contract.Quorum }

// Clock is the monotonic clock of the loop.
func (l *Loop) Clock() func() time.Duration { return l.cfg.Clock }

// Mesh has the links with the peers.
func (l *Loop) Mesh() *transport.Mesh { return l.mesh }

// Start makes the member, and runs the loop. It fails if the saved table can't be read.
func (l *Loop) Start(node Node) error {
	l.node = node
	now := l.cfg.Clock()
	member, err := l.driver.newMember(environment{Mesh: l.mesh, Node: node, loop: l}, now)
	if err != nil {
		l.mesh.Close()
		return err
	}
	l.member = member
	l.passOnVersion()
	l.member.Tick(now)
	node.Passed(l.member.LastLook())
	l.passOnRole()
	l.writers.Go(l.driver.writeFiles)
	go l.run()
	return nil
}

// memberConfig has the settings that both kinds of member share, and those of package cluster that need no disk.
func (l *Loop) memberConfig() cluster.Config {
	cfg := l.cfg
	version := cfg.Store.Version()
	if l.Alone() {
		version = cfg.MaxVersion // before its first epoch, which then stores the version too
	}
	return cluster.Config{
		Self: l.self.ID, Peers: l.peers, Incarnation: l.incarnation,
		Heartbeat: cfg.Heartbeat, FailureTimeout: cfg.FailureTimeout, StartupTimeout: cfg.StartupTimeout,
		StopTimeout:   cfg.StopTimeout * 9 / 10, // the rest is left to answer the clients
		FailbackDelay: cfg.FailbackDelay,
		Durability:    cfg.Durability,
		SyncTimeout:   cfg.LagTimeout(),
		Known:         replication.Epoch(cfg.Store.Known()),
		Version:       version, MaxVersion: cfg.MaxVersion,
		Clients: func(incarnation uint64) [2]uint64 {
			return clientAuth(cfg.Secrets, l.mutualTLS(), incarnation, cfg.Accounts.Digest()...)
		},
		Clock: l.wallSecond, MetClock: l.metClock,
	}
}

// clientAuth is cluster.Config.Clients. A digest is keyed by a secret and valid for one
// process only, so it is useless to a node without the secret.
func clientAuth(accepted *secrets.Set, mutual bool, incarnation uint64, accounts ...byte) (digests [2]uint64) {
	set := accepted.Keys()
	for i := range min(len(set), len(digests)) {
		mac := secrets.NewMAC(set[i])
		mac.Write(fmt.Appendf(nil, "stile client secret\n%d %t", incarnation, mutual))
		mac.Write(accounts)
		digests[i] = binary.LittleEndian.Uint64(mac.Sum(nil))
	}
	return digests
}

// mutualTLS reports whether clients and peers must show a certificate.
func (l *Loop) mutualTLS() bool { return l.cfg.TLS != nil && l.cfg.TLS.Mutual() }
