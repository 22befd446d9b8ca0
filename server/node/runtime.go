package node

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/cluster"
	"github.com/stile-lock/stile/server/config"
	"github.com/stile-lock/stile/server/fencing"
	"github.com/stile-lock/stile/server/internal/ratelog"
	"github.com/stile-lock/stile/server/internal/secrets"
	"github.com/stile-lock/stile/server/quorum/wal"
	"github.com/stile-lock/stile/server/replication"
	"github.com/stile-lock/stile/server/transport"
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
	Quorum *QuorumLog
}

const (
	// holdSlack is how much longer than the failure timeout a request is kept. In
	// that time another node becomes active.
	holdSlack = time.Second
	// maxHold is less than the 3 s after which clients give up a connection that does
	// not answer (SPEC.md 13.3).
	maxHold = 2500 * time.Millisecond
)

// posted is how many calls can wait for the loop before post blocks.
const posted = 256

// Runtime is a running node of a cluster.
type Runtime struct {
	cfg         RuntimeConfig
	alone       bool         // no other node can join, and no log of changes is kept
	peers       cluster.List // with this node
	self        cluster.Peer
	node        *Node
	member      member
	mesh        *transport.Mesh
	log         *slog.Logger
	incarnation uint64

	posts  chan func(now time.Duration)
	data   chan func(now time.Duration) // frames of the stream; posts come first
	wake   chan struct{}                // the member is to be called soon
	disk   chan func(*wal.Log) error    // writes of a quorum.Member
	quit   chan struct{}                // closed by Close
	ended  chan struct{}                // closed when the loop has ended
	done   chan struct{}                // closed when the member may end
	failed chan error
	once   sync.Once

	lastHello []byte      // set when the loop ends
	dialed    atomic.Bool // a peer has connected to this node
	tokens    atomic.Pointer[fencing.Allocator]
	watch     context.CancelFunc // of the loop: ends the watch of the allocator

	unreached [16]unreached // of the loop
	peerLogs  [16]ratelog.Line
	role      cluster.Role      // of the loop: as last noted
	term      replication.Epoch // of the loop: of another active node, as last noted
}

// NewRuntime starts a node. It serves no connection until Node().Serve is called.
func NewRuntime(cfg RuntimeConfig) *Runtime {
	h := &Runtime{
		cfg: cfg, log: cfg.Log, incarnation: rand.Uint64() | 1,
		posts: make(chan func(time.Duration), posted), data: make(chan func(time.Duration)),
		wake: make(chan struct{}, 1), disk: make(chan func(*wal.Log) error, 1),
		quit: make(chan struct{}), ended: make(chan struct{}), done: make(chan struct{}),
		failed: make(chan error, 1),
		watch:  func() {},
	}
	for id := range h.peerLogs {
		h.peerLogs[id].Every, h.peerLogs[id].Burst = 5*time.Second, 20
	}
	settings := *cfg.Config
	if cfg.Self < 0 {
		// A cluster of one, without heartbeats to wait for.
		h.alone = cfg.Quorum == nil
		h.peers = cluster.List{{Addr: cfg.Addr.String()}}
		h.self = h.peers[0]
		settings.Heartbeat, settings.FailureTimeout = 4*time.Second, time.Minute
	} else {
		h.peers, h.self = cfg.PeerList, cfg.PeerList[cfg.Self]
		settings.Advertise = h.self.Addr
	}
	cfg.Config, h.cfg.Config = &settings, &settings
	inSync, quorum := cfg.Replication == "sync", cfg.Quorum != nil
	tc := transport.Config{
		Self: h.self.ID, Incarnation: h.incarnation,
		List:   h.peers.String(),
		Secret: cfg.ClusterSecret, LocalIP: loopbackOf(cfg.Addr), Host: h.certifiedHost(),
		Next:             h.next,
		Hello:            h.hello,
		HandshakeTimeout: cfg.FailureTimeout,
		Log:              cfg.Log,
	}
	if cfg.TLS != nil {
		tc.TLS = cfg.TLS.Dial
	}
	h.mesh = transport.New(tc, h.linkEvent)

	nc := Config{Config: cfg.Config, Tokens: h.nextToken, Log: cfg.Log}
	if !h.alone {
		nc.Cluster = &Cluster{
			Sync: inSync || quorum, Quorum: quorum, HoldFor: min(cfg.FailureTimeout+holdSlack, maxHold),
			Kick: func() { h.member.KickAll() },
			Peer: h.mesh.Accept, IsPeer: func(line []byte) bool { return cfg.Self >= 0 && transport.IsFirstLine(line) },
			Clock: clock, PauseLimit: cfg.Heartbeat,
		}
	}
	h.node = New(nc)

	now := clock()
	env := environment{h.mesh, h.node.Table(), h}
	mc := cluster.Config{
		Self: h.self.ID, Peers: h.peers, Incarnation: h.incarnation,
		Heartbeat: cfg.Heartbeat, FailureTimeout: cfg.FailureTimeout, StartupTimeout: cfg.StartupTimeout,
		StopTimeout:   cfg.StopTimeout * 9 / 10, // the rest is left to answer the clients
		FailbackDelay: cfg.FailbackDelay,
		Sync:          inSync,
		SyncTimeout:   min(cfg.FailureTimeout, 2*time.Second), // clients close a connection on which a reply is 3 s late
		Known:         replication.Epoch(cfg.Store.Known()),
		Clients:       func(incarnation uint64) [2]uint64 { return clientAuth(cfg.Secrets, h.mutual(), incarnation) },
		Clock:         func() uint64 { return uint64(cfg.Store.Second(cfg.Wall())) },
		MetClock: func(epoch uint64) {
			if ahead := cfg.Store.MetClock(epoch, cfg.Wall()); ahead > 0 {
				cfg.Log.Warn("a peer's clock is ahead: set the clocks of all nodes", slog.Duration("ahead", ahead))
				// If this fails, the offset is stored with the next epoch.
				go cfg.Store.Remember(context.Background(), fencing.Pair{})
			}
		},
	}
	if quorum {
		h.member = h.newQuorumMember(mc, env, now)
	} else {
		h.member = cluster.New(mc, env, env, now)
	}
	h.member.Tick(now)
	h.node.Passed(h.member.LastLook())
	h.noteRole()
	go h.loop()
	return h
}

// clientAuth is cluster.Config.Clients. A digest is keyed by a secret and valid for one
// process only, so it is useless to a node without the secret.
func clientAuth(secrets *secrets.Set, mutual bool, incarnation uint64) (digests [2]uint64) {
	set := secrets.All()
	if len(set) == 0 {
		set = [][]byte{nil}
	}
	for i := range min(len(set), len(digests)) {
		mac := hmac.New(sha256.New, set[i])
		fmt.Fprintf(mac, "stile client secret\n%d %t", incarnation, mutual)
		digests[i] = binary.LittleEndian.Uint64(mac.Sum(nil))
	}
	return digests
}

// mutual reports whether clients and peers must show a certificate.
func (h *Runtime) mutual() bool { return h.cfg.TLS != nil && h.cfg.TLS.Mutual() }

// loopbackOf returns the loopback address that the node listens on, to connect to its
// peers from; the zero value if it listens elsewhere.
func loopbackOf(addr net.Addr) netip.Addr {
	if tcp, ok := addr.(*net.TCPAddr); ok && tcp.IP.IsLoopback() {
		return tcp.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// certifiedHost is transport.Config.Host.
func (h *Runtime) certifiedHost() func(id uint8) (string, bool) {
	if !h.mutual() {
		return nil
	}
	return func(id uint8) (string, bool) {
		i, ok := h.peers.Index(id)
		if !ok {
			return "", false
		}
		host, _, err := net.SplitHostPort(h.peers[i].Addr)
		return host, err == nil
	}
}

// Node is the node that serves clients.
func (h *Runtime) Node() *Node { return h.node }

// Epoch is the epoch of the tokens that this node grants, 0 if it was never active.
func (h *Runtime) Epoch() uint32 {
	if a := h.tokens.Load(); a != nil {
		return a.Epoch()
	}
	return 0
}

// PeerConnected reports whether a peer has ever connected to this node.
func (h *Runtime) PeerConnected() bool { return h.dialed.Load() }

// Failed delivers the reason why the process must end.
func (h *Runtime) Failed() <-chan error { return h.failed }

func (h *Runtime) fail(reason string) {
	select {
	case h.failed <- errors.New(reason):
	default:
	}
}

// loop is the only goroutine that calls the member.
func (h *Runtime) loop() {
	defer close(h.ended)
	tick := time.NewTicker(h.cfg.Heartbeat / 4)
	defer tick.Stop()
	h.pass(func(now time.Duration) { h.member.Tick(now) })
	for {
		select {
		case <-h.quit:
			h.watch()
			h.lastHello = h.member.Hello()
			return
		case f := <-h.posts:
			h.pass(f)
		case f := <-h.data:
			// Heartbeats wait for one frame of the stream, never for several.
			for len(h.posts) > 0 {
				h.pass(<-h.posts)
			}
			h.pass(f)
		case <-h.wake:
			h.pass(func(now time.Duration) { h.member.Tick(now) })
		case <-tick.C:
			h.pass(func(now time.Duration) { h.member.Tick(now) })
		}
	}
}

// pass calls f with the time. After a pause, no connection of a client is read before
// the member has noticed the pause. Not every f makes it look at the clock, so the node
// gets the time of its last look.
func (h *Runtime) pass(f func(time.Duration)) {
	f(clock())
	h.node.Passed(h.member.LastLook())
	if h.member.Role() != h.role {
		h.noteRole()
	}
	if id, term, ok := h.member.Other(); ok && term != h.term {
		h.term = term
		h.cfg.History.Add(Event{Time: h.cfg.Wall(), Kind: EventActive, Active: h.member.Addr(id), Epoch: term.N})
	}
}

// noteRole puts the role into the history.
func (h *Runtime) noteRole() {
	h.role = h.member.Role()
	v := h.member.Status()
	h.cfg.History.Add(Event{
		Time: h.cfg.Wall(), Kind: EventRole, Role: v.Role, Reason: v.Reason, Epoch: v.KnownEpoch,
	})
}

// hello returns the first message of a new link.
func (h *Runtime) hello() (hello []byte) {
	if !h.call(func() { hello = h.member.Hello() }) {
		return h.lastHello // a link can come up while the node stops
	}
	return hello
}

// call has the loop call f, and waits for that. It returns false if the loop has ended.
func (h *Runtime) call(f func()) bool {
	done := make(chan struct{})
	h.post(func(time.Duration) {
		f()
		close(done)
	})
	select {
	case <-done:
		return true
	case <-h.ended:
		return false
	}
}

// post has the loop call f, unless the loop ends first.
func (h *Runtime) post(f func(now time.Duration)) {
	select {
	case h.posts <- f:
	case <-h.quit:
	}
}

// linkEvent takes events from the goroutines of the links.
func (h *Runtime) linkEvent(e transport.Event) {
	id, gen := e.Peer, e.Gen
	switch e.Kind {
	case transport.OutUp:
		h.post(func(now time.Duration) {
			err := h.member.LinkUp(now, id, true, gen, e.Hello)
			if err != nil {
				h.logUnreached(transport.Event{Peer: id, Incompatible: true, Err: fmt.Errorf("node %d at %s: %w", id, h.member.Addr(id), err)})
				return
			}
			h.unreached[id] = unreached{}
		})
	case transport.InUp:
		h.dialed.Store(true)
		h.post(func(now time.Duration) {
			// An error is logged for the link that this node dials.
			_ = h.member.LinkUp(now, id, false, gen, e.Hello)
		})
	case transport.OutLost, transport.InLost:
		h.debug(e)
		h.post(func(now time.Duration) {
			h.member.LinkDown(now, id, e.Kind == transport.OutLost, gen, e.Ended)
		})
	case transport.DialFailed:
		h.debug(e)
		var rejected *transport.RejectedError
		turned := errors.As(e.Err, &rejected)
		if turned && rejected.Verdict == transport.DuplicateNode {
			h.fail("another process runs with the id of this node: give each node its own entry in --peers")
		}
		h.post(func(now time.Duration) {
			h.logUnreached(e)
			if turned && (rejected.Verdict == transport.WrongNode || rejected.Verdict == transport.SameNode) && h.member.Role() == cluster.Joining {
				h.fail("the node at " + h.member.Addr(id) + " rejected this one: " + rejected.Reason + "; the peers list of this node is " + h.peers.String())
			}
			h.member.DialFailed(now, id, e.Refused, e.Incompatible)
		})
	case transport.Data:
		payload := append([]byte(nil), e.Payload...)
		select {
		case h.data <- func(now time.Duration) { h.member.Receive(now, id, payload) }:
		case <-h.quit:
		}
	case transport.Message:
		payload := append([]byte(nil), e.Payload...)
		h.post(func(now time.Duration) { h.member.Receive(now, id, payload) })
	}
}

// unreached is why the last dial of a peer failed.
type unreached struct{ kind, why string }

// logUnreached logs why a peer can't be dialed, once for each kind of reason. Otherwise
// a wrong name or address would show only at a failover.
func (h *Runtime) logUnreached(e transport.Event) {
	if errors.Is(e.Err, transport.ErrCut) {
		return // this node has closed the connection
	}
	kind, level := "silent", slog.LevelWarn
	switch {
	case e.Refused:
		kind, level = "refused", slog.LevelInfo // it has not started yet, or has ended
	case e.Incompatible:
		kind, level = "incompatible", slog.LevelError
	case !errors.Is(e.Err, context.DeadlineExceeded):
		kind = "failed"
	}
	was := h.unreached[e.Peer].kind
	h.unreached[e.Peer] = unreached{kind, e.Err.Error()}
	if was != kind {
		h.peerLogs[e.Peer].Log(h.log, level, "can't connect to peer",
			slog.Int("peer", int(e.Peer)), slog.String("address", h.member.Addr(e.Peer)), slog.Any("error", e.Err))
	}
}

func (h *Runtime) debug(e transport.Event) {
	h.log.Debug("link: "+e.Kind.String(), slog.Int("peer", int(e.Peer)), slog.Bool("refused", e.Refused), slog.Any("error", e.Err))
}

// maxData is the greatest number of bytes of data in a frame. Heartbeats wait while a
// frame is applied.
const maxData = 64 << 10

// next is called by the writers of the links.
func (h *Runtime) next(id uint8, buf []byte) ([]byte, bool) {
	frame, ok, overrun := h.member.Next(id, maxData, buf)
	if overrun != 0 {
		h.post(func(now time.Duration) { h.member.Overrun(now, id, overrun) })
	}
	return frame, ok
}

// Status returns the state of the cluster as this node sees it.
func (h *Runtime) Status() (s cluster.Status) {
	h.call(func() {
		s = h.member.Status()
		for i := range s.Peers {
			p := &s.Peers[i]
			if p.Problem == "" && !p.Reachable {
				p.Problem = h.unreached[p.ID].why
			}
		}
	})
	return s
}

// Shutdown hands off the role, answers all waiting clients, and stops. If ctx ends
// first, it closes the remaining connections and returns the error of ctx.
func (h *Runtime) Shutdown(ctx context.Context) error {
	if !h.alone {
		h.post(func(now time.Duration) { h.member.Stop(now) })
		select {
		case <-h.done:
		case <-ctx.Done():
		}
	}
	err := h.node.Shutdown(ctx)
	h.Close()
	return err
}

// Close stops the loop and closes all links at once, without a handoff.
func (h *Runtime) Close() {
	h.once.Do(func() { close(h.quit) })
	<-h.ended
	h.mesh.Close()
}

func (h *Runtime) nextToken() (uint64, bool) {
	a := h.tokens.Load()
	if a == nil {
		return 0, false
	}
	return a.Next()
}

// TokensUsedUp reports whether no token is left for a grant, as the next epoch can't be
// stored.
func (h *Runtime) TokensUsedUp() bool {
	a := h.tokens.Load()
	return a != nil && a.UsedUp()
}
