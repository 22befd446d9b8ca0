package clusterloop

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/buildinfo"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/peers/peererr"
	"github.com/stile-lock/stile/server/internal/peers/transport"
	"github.com/stile-lock/stile/server/internal/system/ratelog"
)

// maxData is the greatest number of bytes of data in a frame. Heartbeats wait while a frame is applied.
const maxData = 64 << 10

// links is what the loop knows of the links, and the member doesn't.
type links struct {
	byPeer    [16]link    // only the loop uses them
	dialed    atomic.Bool // a peer has connected to this node
	lastHello []byte      // the member's hello when the loop ended

	wrongVersions map[uint8]error // of the peers whose last dial has failed with transport.ErrVersion
}

// link is what operators are told of a peer.
type link struct {
	// From its last handshake.
	release string
	speaks  int // the highest cluster version that the peer allows

	failure dialFailure // zero while the link is up
	// cannotReconnect says why the link that is up could not be dialed again. It is empty if nothing is known.
	cannotReconnect string
	// notShutOut says why the link is still up although its secret was removed. It is empty for any other link.
	notShutOut string

	log ratelog.Line
}

// dialFailure is why the last dial of a peer failed.
type dialFailure struct{ kind, why, cause string }

func (l *Loop) newMesh() *transport.Mesh {
	l.links.wrongVersions = map[uint8]error{}
	for id := range l.links.byPeer {
		l.links.byPeer[id].log = ratelog.Line{Every: 5 * time.Second, Burst: 20}
	}
	cfg := transport.Config{
		Self: l.self.ID, Incarnation: l.incarnation, List: l.peers.String(),
		Secret: l.cfg.ClusterSecret, LocalIP: loopbackOf(l.cfg.Addr), Dial: l.cfg.Dial,
		Next: l.nextFrame, Hello: l.hello,
		Release: buildinfo.Release(), MaxVersion: l.cfg.MaxVersion, Version: l.runningVersion,
		Stores:           l.cfg.Durability == contract.Disk,
		Settings:         func() string { return encodeSettings(sharedSettings(l.cfg.Config)) },
		HandshakeTimeout: l.cfg.FailureTimeout, Log: l.cfg.Log,
	}
	if l.cfg.TLS != nil {
		cfg.TLS = l.cfg.TLS.Dial
	}
	if l.mutualTLS() {
		cfg.Host = l.hostOf
	}
	cfg.Listed, cfg.Needed = l.neededToShutOut()
	l.rememberAddresses(&cfg)
	return transport.New(cfg, l.linkEvent)
}

// loopbackOf returns the loopback address that the node listens on, to connect to its
// peers from; the zero value if it listens elsewhere.
func loopbackOf(addr net.Addr) netip.Addr {
	tcp, ok := addr.(*net.TCPAddr)
	if ok && tcp.IP.IsLoopback() {
		return tcp.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// hostOf returns the name that the certificate of a peer must have.
func (l *Loop) hostOf(id uint8) (host string, ok bool) {
	i, listed := l.peers.Index(id)
	if !listed {
		return "", false
	}
	host, _, err := net.SplitHostPort(l.peers[i].Addr)
	return host, err == nil
}

// PeerConnected reports whether a peer has ever connected to this node.
func (l *Loop) PeerConnected() bool { return l.links.dialed.Load() }

// KickAll tells the writers of the links and of the stored table that the replication log has grown. It does not block.
func (l *Loop) KickAll() { l.driver.kick() }

// hello returns the first message of a new link.
func (l *Loop) hello() (hello []byte) {
	running := l.call(func() { hello = l.member.Hello() })
	if !running {
		return l.links.lastHello // a link can come up while the node stops
	}
	return hello
}

// nextFrame is called by the writers of the links.
func (l *Loop) nextFrame(id uint8, buf []byte) ([]byte, bool) {
	frame, ok, overrun := l.member.Next(id, maxData, buf)
	if overrun != 0 {
		l.post(func(now time.Duration) { l.driver.overrun(now, id, overrun) })
	}
	return frame, ok
}

// linkEvent takes events from the goroutines of the links.
func (l *Loop) linkEvent(e transport.Event) {
	id := e.Peer
	isPayload := e.Kind == transport.Data || e.Kind == transport.Message
	if isPayload && l.tryPass(func(now time.Duration) { l.member.Receive(now, id, e.Payload) }) {
		return
	}
	switch e.Kind {
	case transport.Data:
		l.postFrame(id, e.Payload)
	case transport.Message:
		payload := append([]byte(nil), e.Payload...)
		l.post(func(now time.Duration) { l.member.Receive(now, id, payload) })
	default:
		l.linkChanged(e)
	}
}

// frameBuffers has the buffers in which frames of the stream wait for the loop. Garbage of the size
// of the stream would make a standby scan its whole table again and again.
var frameBuffers = sync.Pool{New: func() any { return new([]byte) }}

func (l *Loop) postFrame(id uint8, payload []byte) {
	frame := frameBuffers.Get().(*[]byte)
	*frame = append((*frame)[:0], payload...)
	receive := func(now time.Duration) {
		l.member.Receive(now, id, *frame)
		frameBuffers.Put(frame)
	}
	l.queued.Add(1)
	select {
	case l.frames <- receive:
	case <-l.quit:
	}
}

func (l *Loop) linkChanged(e transport.Event) {
	switch e.Kind {
	case transport.OutUp:
		l.post(func(now time.Duration) { l.dialSucceeded(now, e) })
	case transport.Rechecked:
		l.post(func(time.Duration) { l.rechecked(e) })
	case transport.Outdated:
		l.post(func(time.Duration) { l.outdated(e) })
	case transport.ShutOut:
		l.post(func(now time.Duration) { l.shutOut(now, e.Peer) })
	case transport.InUp:
		l.links.dialed.Store(true)
		l.post(func(now time.Duration) {
			// An error is logged for the link that this node dials.
			_ = l.member.LinkUp(now, e.Peer, false, e.Gen, e.Hello)
		})
	case transport.OutLost, transport.InLost:
		l.debug(e)
		l.node.LinkLost()
		l.post(func(now time.Duration) { l.member.LinkDown(now, e.Peer, e.Kind == transport.OutLost, e.Gen, e.Ended) })
	case transport.DialFailed:
		l.debug(e)
		rejected, _ := errors.AsType[*transport.RejectedError](e.Err)
		if rejected != nil && rejected.Verdict == transport.DuplicateNode {
			l.fail("another process runs with the id of this node: give each node its own entry in --peers")
		}
		l.post(func(now time.Duration) { l.dialFailed(now, e, rejected) })
	}
}

func (l *Loop) dialSucceeded(now time.Duration, e transport.Event) {
	id := e.Peer
	link := &l.links.byPeer[id]
	link.release, link.speaks = e.Release, e.MaxVersion
	l.noteWrongVersion(id, nil)
	l.member.Introduce(id, e.MaxVersion)
	l.driver.introduce(e)
	err := l.member.LinkUp(now, id, true, e.Gen, e.Hello)
	if err != nil {
		l.noteDialFailure(transport.Event{Peer: id, Incompatible: true, Err: &peererr.Error{ID: id, Addr: l.member.Addr(id), Err: err}})
		return
	}
	link.failure, link.cannotReconnect, link.notShutOut = dialFailure{}, "", ""
	l.compareSettings(id, e.Settings)
}

// dialFailed tells the member of a failed dial, and ends a joining node whose list of peers is wrong. rejected is nil
// unless the peer has rejected this node.
func (l *Loop) dialFailed(now time.Duration, e transport.Event, rejected *transport.RejectedError) {
	l.noteDialFailure(e)
	listIsWrong := rejected != nil && (rejected.Verdict == transport.WrongNode || rejected.Verdict == transport.SameNode)
	if listIsWrong && l.member.Role() == contract.Joining {
		l.fail("the node at " + l.member.Addr(e.Peer) + " rejected this one: " + rejected.Reason + "; the peers list of this node is " + l.peers.String())
	}
	l.noteWrongVersion(e.Peer, e.Err)
	l.member.DialFailed(now, e.Peer, e.Refused, e.Incompatible)
}

// noteDialFailure logs why a peer can't be dialed, once for each kind of reason. Otherwise
// a wrong name or address would show only at a failover.
func (l *Loop) noteDialFailure(e transport.Event) {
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
	link := &l.links.byPeer[e.Peer]
	isNews := link.failure.kind != kind
	link.failure = dialFailure{kind: kind, why: e.Err.Error(), cause: peererr.Cause(e.Err)}
	if isNews {
		l.logAboutPeer(e.Peer, level, "can't connect to peer",
			slog.Int("peer", int(e.Peer)), slog.String("address", l.member.Addr(e.Peer)), slog.Any("error", e.Err))
	}
}

// logAboutPeer keeps a peer that comes and goes from flooding the log.
func (l *Loop) logAboutPeer(id uint8, level slog.Level, text string, attrs ...slog.Attr) {
	l.links.byPeer[id].log.Log(l.cfg.Log, level, text, attrs...)
}

func (l *Loop) debug(e transport.Event) {
	l.cfg.Log.Debug("link: "+e.Kind.String(), slog.Int("peer", int(e.Peer)), slog.Bool("refused", e.Refused), slog.Any("error", e.Err))
}
