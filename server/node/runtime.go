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
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/buildinfo"
	"github.com/stile-lock/stile/server/cluster"
	"github.com/stile-lock/stile/server/config"
	"github.com/stile-lock/stile/server/fencing"
	"github.com/stile-lock/stile/server/internal/audit"
	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/internal/peererr"
	"github.com/stile-lock/stile/server/internal/ratelog"
	"github.com/stile-lock/stile/server/internal/secrets"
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

// incarnationBits are set in every incarnation. The lowest keeps it from being 0. Release 37bce33
// reads the other one as a part of the length of this node's hello. With it that length is absurd,
// and the old node sees an incompatible peer; without it, it would wait, give this node up, and
// become a second active.
const incarnationBits = 1<<55 | 1

// posted is how many calls can wait for the loop before post blocks.
const posted = 256

// Runtime is a running node of a cluster.
type Runtime struct {
	cfg         RuntimeConfig
	alone       bool         // no other node can join, and no log of changes is kept
	peers       cluster.List // with this node
	self        cluster.Peer
	node        *Node
	member      contract.NodeMember
	priority    *cluster.Member // the member, without a quorum
	mesh        *transport.Mesh
	writer      *logWriter // nil without a quorum
	writers     sync.WaitGroup
	log         *slog.Logger
	incarnation uint64

	posts  chan func(now time.Duration)
	data   chan func(now time.Duration) // frames of the stream; posts come first
	wake   chan struct{}                // the member is to be called soon
	quit   chan struct{}                // closed by Close
	ended  chan struct{}                // closed when the loop has ended
	done   chan struct{}                // closed when the member may end
	failed chan error
	once   sync.Once

	lastHello []byte       // set when the loop ends
	dialed    atomic.Bool  // a peer has connected to this node
	busySince atomic.Int64 // when the loop's present call began; 0: it waits for work
	tokens    atomic.Pointer[fencing.Allocator]
	watch     context.CancelFunc // of the loop: ends the watch of the allocator

	unreached  [16]unreached    // of the loop
	introduced [16]introduction // of the loop
	peerLogs   [16]ratelog.Line
	memoryLog  ratelog.Line
	role       cluster.Role      // of the loop: as last noted
	term       replication.Epoch // of the loop: of another active node, as last noted
}

// NewRuntime starts a node. It serves no connection until Node().Serve is called.
func NewRuntime(cfg RuntimeConfig) *Runtime {
	if cfg.Clock == nil {
		cfg.Clock = clock
	}
	rt := &Runtime{
		cfg: cfg, log: cfg.Log, incarnation: rand.Uint64() | incarnationBits,
		posts: make(chan func(time.Duration), posted), data: make(chan func(time.Duration)),
		wake: make(chan struct{}, 1),
		quit: make(chan struct{}), ended: make(chan struct{}), done: make(chan struct{}),
		failed: make(chan error, 1),
		watch:  func() {},
	}
	for id := range rt.peerLogs {
		rt.peerLogs[id].Every, rt.peerLogs[id].Burst = 5*time.Second, 20
	}
	settings := *cfg.Config
	if cfg.Self < 0 {
		// A cluster of one, without heartbeats to wait for.
		rt.alone = cfg.Quorum == nil
		rt.peers = cluster.List{{Addr: cfg.Addr.String()}}
		rt.self = rt.peers[0]
		settings.Heartbeat, settings.FailureTimeout = 4*time.Second, time.Minute
	} else {
		rt.peers, rt.self = cfg.PeerList, cfg.PeerList[cfg.Self]
		settings.Advertise = rt.self.Addr
	}
	cfg.Config, rt.cfg.Config = &settings, &settings
	inSync, quorum := cfg.Replication == "sync", cfg.Quorum != nil
	tc := transport.Config{
		Self: rt.self.ID, Incarnation: rt.incarnation,
		List:   rt.peers.String(),
		Secret: cfg.ClusterSecret, LocalIP: loopbackOf(cfg.Addr), Host: rt.certifiedHost(),
		Dial:    cfg.Dial,
		Next:    rt.next,
		Hello:   rt.hello,
		Release: buildinfo.Release(), MaxVersion: maxVersion(cfg.Config),
		Version:          func() int { return int(rt.node.version.Load()) },
		HandshakeTimeout: cfg.FailureTimeout,
		Log:              cfg.Log,
	}
	if cfg.TLS != nil {
		tc.TLS = cfg.TLS.Dial
	}
	rt.rememberAddresses(&tc)
	rt.mesh = transport.New(tc, rt.linkEvent)

	nc := Config{Config: cfg.Config, Tokens: rt.nextToken, Log: cfg.Log, Audit: cfg.Audit}
	if !rt.alone {
		nc.Cluster = &Cluster{
			Sync: inSync || quorum, Quorum: quorum, HoldFor: min(cfg.FailureTimeout+holdSlack, maxHold),
			Kick: func() { rt.member.KickAll() },
			Peer: rt.mesh.Accept, IsPeer: func(line []byte) bool { return cfg.Self >= 0 && transport.IsFirstLine(line) },
			Clock: cfg.Clock, PauseLimit: cfg.Heartbeat,
		}
	}
	rt.node = New(nc)
	rt.node.forwarder = rt.newForwarder()
	if cfg.Store.Known().N == 0 {
		rt.node.admit.AwaitFor = awaitInNewCluster
	}

	now := cfg.Clock()
	env := environment{rt.mesh, rt.node.Table(), rt}
	mc := cluster.Config{
		Self: rt.self.ID, Peers: rt.peers, Incarnation: rt.incarnation,
		Heartbeat: cfg.Heartbeat, FailureTimeout: cfg.FailureTimeout, StartupTimeout: cfg.StartupTimeout,
		StopTimeout:   cfg.StopTimeout * 9 / 10, // the rest is left to answer the clients
		FailbackDelay: cfg.FailbackDelay,
		Sync:          inSync,
		SyncTimeout:   cfg.LagTimeout(),
		Known:         replication.Epoch(cfg.Store.Known()),
		Version:       cfg.Store.Version(), MaxVersion: tc.MaxVersion,
		Clients: func(incarnation uint64) [2]uint64 {
			return clientAuth(cfg.Secrets, rt.mutual(), incarnation, cfg.Accounts.Digest()...)
		},
		Clock: rt.wallSecond, MetClock: rt.metClock,
	}
	if rt.alone {
		mc.Version = mc.MaxVersion
	}
	if quorum {
		rt.member = rt.newQuorumMember(mc, env, now)
	} else {
		rt.priority = cluster.New(mc, env, env, now)
		rt.member = rt.priority
	}
	rt.noteVersion()
	rt.member.Tick(now)
	rt.node.Passed(rt.member.LastLook())
	rt.noteRole()
	go rt.loop()
	if cfg.Memory > 0 {
		go rt.watchMemory()
	}
	return rt
}

// clientAuth is cluster.Config.Clients. A digest is keyed by a secret and valid for one
// process only, so it is useless to a node without the secret.
func clientAuth(secrets *secrets.Set, mutual bool, incarnation uint64, accounts ...byte) (digests [2]uint64) {
	set := secrets.All()
	if len(set) == 0 {
		set = [][]byte{nil}
	}
	for i := range min(len(set), len(digests)) {
		mac := hmac.New(sha256.New, set[i])
		fmt.Fprintf(mac, "stile client secret\n%d %t", incarnation, mutual)
		mac.Write(accounts)
		digests[i] = binary.LittleEndian.Uint64(mac.Sum(nil))
	}
	return digests
}

// mutual reports whether clients and peers must show a certificate.
func (rt *Runtime) mutual() bool { return rt.cfg.TLS != nil && rt.cfg.TLS.Mutual() }

// loopbackOf returns the loopback address that the node listens on, to connect to its
// peers from; the zero value if it listens elsewhere.
func loopbackOf(addr net.Addr) netip.Addr {
	if tcp, ok := addr.(*net.TCPAddr); ok && tcp.IP.IsLoopback() {
		return tcp.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// certifiedHost is transport.Config.Host.
func (rt *Runtime) certifiedHost() func(id uint8) (string, bool) {
	if !rt.mutual() {
		return nil
	}
	return func(id uint8) (string, bool) {
		i, ok := rt.peers.Index(id)
		if !ok {
			return "", false
		}
		host, _, err := net.SplitHostPort(rt.peers[i].Addr)
		return host, err == nil
	}
}

// Node is the node that serves clients.
func (rt *Runtime) Node() *Node { return rt.node }

// Epoch is the epoch of the tokens that this node grants, 0 if it was never active.
func (rt *Runtime) Epoch() uint32 {
	if a := rt.tokens.Load(); a != nil {
		return a.Epoch()
	}
	return 0
}

// PeerConnected reports whether a peer has ever connected to this node.
func (rt *Runtime) PeerConnected() bool { return rt.dialed.Load() }

// Failed delivers the reason why the process must end.
func (rt *Runtime) Failed() <-chan error { return rt.failed }

func (rt *Runtime) fail(reason string) {
	select {
	case rt.failed <- errors.New(reason):
	default:
	}
}

// loop is the only goroutine that calls the member.
func (rt *Runtime) loop() {
	defer close(rt.ended)
	tick := time.NewTicker(rt.cfg.Heartbeat / 4)
	defer tick.Stop()
	rt.pass(func(now time.Duration) { rt.member.Tick(now) })
	for {
		select {
		case <-rt.quit:
			rt.watch()
			rt.lastHello = rt.member.Hello()
			return
		case f := <-rt.posts:
			rt.pass(f)
		case f := <-rt.data:
			// Heartbeats wait for one frame of the stream, never for several.
			for len(rt.posts) > 0 {
				rt.pass(<-rt.posts)
			}
			rt.pass(f)
		case <-rt.wake:
			runtime.Gosched() // connections that have requests ready share the next entry of the log
			rt.pass(func(now time.Duration) { rt.member.Tick(now) })
		case <-tick.C:
			rt.watchClock()
			rt.pass(func(now time.Duration) { rt.member.Tick(now) })
		}
	}
}

// pass calls f with the time. After a pause, no connection of a client is read before
// the member has noticed the pause. Not every f makes it look at the clock, so the node
// gets the time of its last look.
func (rt *Runtime) pass(f func(time.Duration)) {
	now := rt.cfg.Clock()
	rt.busySince.Store(int64(now))
	defer rt.busySince.Store(0)
	f(now)
	rt.node.Passed(rt.member.LastLook())
	rt.noteVersion()
	rt.noteSplit()
	rt.node.setCutOff(rt.member.CutOff())
	if rt.member.Role() != rt.role {
		rt.noteRole()
	}
	if id, term, ok := rt.member.Other(); ok && term != rt.term {
		rt.term = term
		rt.cfg.History.Add(Event{Time: rt.cfg.Wall(), Kind: EventActive, Active: rt.member.Addr(id), Epoch: term.N})
	}
}

// noteRole puts the role into the history.
func (rt *Runtime) noteRole() {
	rt.role = rt.member.Role()
	v := rt.member.Status()
	rt.cfg.History.Add(Event{
		Time: rt.cfg.Wall(), Kind: EventRole, Role: v.Role, Reason: v.Reason, Epoch: v.KnownEpoch,
	})
}

// hello returns the first message of a new link.
func (rt *Runtime) hello() (hello []byte) {
	if !rt.call(func() { hello = rt.member.Hello() }) {
		return rt.lastHello // a link can come up while the node stops
	}
	return hello
}

// call has the loop call f, and waits for that. It returns false if the loop has ended.
func (rt *Runtime) call(f func()) bool {
	done := make(chan struct{})
	rt.post(func(time.Duration) {
		f()
		close(done)
	})
	select {
	case <-done:
		return true
	case <-rt.ended:
		return false
	}
}

// post has the loop call f, unless the loop ends first.
func (rt *Runtime) post(f func(now time.Duration)) {
	select {
	case rt.posts <- f:
	case <-rt.quit:
	}
}

// frames has the buffers in which frames of the stream wait for the loop. Garbage of the size
// of the stream would make a standby scan its whole table again and again.
var frames = sync.Pool{New: func() any { return new([]byte) }}

// linkEvent takes events from the goroutines of the links.
func (rt *Runtime) linkEvent(e transport.Event) {
	id, gen := e.Peer, e.Gen
	switch e.Kind {
	case transport.OutUp:
		rt.post(func(now time.Duration) {
			rt.introduce(e)
			err := rt.member.LinkUp(now, id, true, gen, e.Hello)
			if err != nil {
				rt.logUnreached(transport.Event{Peer: id, Incompatible: true, Err: &peererr.Error{ID: id, Addr: rt.member.Addr(id), Err: err}})
				return
			}
			rt.unreached[id] = unreached{}
		})
	case transport.InUp:
		rt.dialed.Store(true)
		rt.post(func(now time.Duration) {
			// An error is logged for the link that this node dials.
			_ = rt.member.LinkUp(now, id, false, gen, e.Hello)
		})
	case transport.OutLost, transport.InLost:
		rt.debug(e)
		rt.node.forwarder.NoteChange()
		rt.post(func(now time.Duration) {
			rt.member.LinkDown(now, id, e.Kind == transport.OutLost, gen, e.Ended)
		})
	case transport.DialFailed:
		rt.debug(e)
		var rejected *transport.RejectedError
		turned := errors.As(e.Err, &rejected)
		if turned && rejected.Verdict == transport.DuplicateNode {
			rt.fail("another process runs with the id of this node: give each node its own entry in --peers")
		}
		rt.post(func(now time.Duration) {
			rt.logUnreached(e)
			if turned && (rejected.Verdict == transport.WrongNode || rejected.Verdict == transport.SameNode) && rt.member.Role() == cluster.Joining {
				rt.fail("the node at " + rt.member.Addr(id) + " rejected this one: " + rejected.Reason + "; the peers list of this node is " + rt.peers.String())
			}
			rt.member.DialFailed(now, id, e.Refused, e.Incompatible)
		})
	case transport.Data:
		frame := frames.Get().(*[]byte)
		*frame = append((*frame)[:0], e.Payload...)
		receive := func(now time.Duration) {
			rt.member.Receive(now, id, *frame)
			frames.Put(frame)
		}
		select {
		case rt.data <- receive:
		case <-rt.quit:
		}
	case transport.Message:
		payload := append([]byte(nil), e.Payload...)
		rt.post(func(now time.Duration) { rt.member.Receive(now, id, payload) })
	}
}

// unreached is why the last dial of a peer failed.
type unreached struct{ kind, why, cause string }

// logUnreached logs why a peer can't be dialed, once for each kind of reason. Otherwise
// a wrong name or address would show only at a failover.
func (rt *Runtime) logUnreached(e transport.Event) {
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
	was := rt.unreached[e.Peer].kind
	rt.unreached[e.Peer] = unreached{kind, e.Err.Error(), peererr.Cause(e.Err)}
	if was != kind {
		rt.peerLogs[e.Peer].Log(rt.log, level, "can't connect to peer",
			slog.Int("peer", int(e.Peer)), slog.String("address", rt.member.Addr(e.Peer)), slog.Any("error", e.Err))
	}
}

func (rt *Runtime) debug(e transport.Event) {
	rt.log.Debug("link: "+e.Kind.String(), slog.Int("peer", int(e.Peer)), slog.Bool("refused", e.Refused), slog.Any("error", e.Err))
}

// maxData is the greatest number of bytes of data in a frame. Heartbeats wait while a
// frame is applied.
const maxData = 64 << 10

// next is called by the writers of the links.
func (rt *Runtime) next(id uint8, buf []byte) ([]byte, bool) {
	frame, ok, overrun := rt.member.Next(id, maxData, buf)
	if overrun != 0 {
		rt.post(func(now time.Duration) { rt.priority.Overrun(now, id, overrun) })
	}
	return frame, ok
}

// Status returns the state of the cluster as this node sees it.
func (rt *Runtime) Status() (s cluster.Status) {
	rt.call(func() {
		s = rt.member.Status()
		s.CutOff = rt.member.CutOff()
		s.Version, s.Speaks = rt.member.Version(), maxVersion(rt.cfg.Config)
		s.Problems = append(s.Problems, rt.roomProblems()...)
		s.Problems = append(s.Problems, rt.clockProblems(s.KnownEpoch)...)
		for i := range s.Peers {
			p := &s.Peers[i]
			p.Release, p.Speaks = rt.introduced[p.ID].release, rt.introduced[p.ID].speaks
			if p.Problem == "" && !p.Reachable {
				p.Problem, p.Cause = rt.unreached[p.ID].why, rt.unreached[p.ID].cause
			}
		}
	})
	return s
}

// Shutdown hands off the role, answers all waiting clients, and stops. If ctx ends
// first, it closes the remaining connections and returns the error of ctx.
func (rt *Runtime) Shutdown(ctx context.Context) error {
	if !rt.alone {
		rt.post(func(now time.Duration) { rt.member.Stop(now) })
		select {
		case <-rt.done:
		case <-ctx.Done():
		}
	}
	rt.node.forwarder.Linger(ctx)
	err := rt.node.Shutdown(ctx)
	rt.Close()
	return err
}

// Kill ends the node as the end of its process would: clients and peers are told nothing.
func (rt *Runtime) Kill() {
	rt.node.closeListeners()
	rt.node.eachConn((*conn).cut)
	rt.Close()
	now, cancel := context.WithCancel(context.Background())
	cancel()
	_ = rt.node.Shutdown(now) // it may have to cut what was accepted meanwhile
}

// Close stops the loop and closes all links at once, without a handoff.
func (rt *Runtime) Close() {
	rt.once.Do(func() { close(rt.quit) })
	<-rt.ended
	rt.node.forwarder.Close()
	rt.mesh.Close()
	closed := make(chan struct{})
	go func() {
		rt.writers.Wait()
		close(closed)
	}()
	select {
	case <-closed:
	case <-time.After(time.Second): // the disk hangs
	}
}

func (rt *Runtime) nextToken() (uint64, bool) {
	a := rt.tokens.Load()
	if a == nil {
		return 0, false
	}
	return a.Next()
}

// TokensUsedUp reports whether no token is left for a grant, as the next epoch can't be
// stored.
func (rt *Runtime) TokensUsedUp() bool {
	a := rt.tokens.Load()
	return a != nil && a.UsedUp()
}
