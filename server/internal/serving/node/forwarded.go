package node

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/connlimit"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/serving/forward"
)

// A client of --listen-forward, of this node or of another one, may have no way to follow a redirect. Its
// connection is closed instead, so that it dials its one address again (SPEC.md 12.8).

// arrival is how a connection has reached this node.
type arrival uint8

const (
	direct       arrival = iota // at --listen, or from within the process
	forwarded                   // at --listen-forward
	notForwarded                // likewise, but the tunnel to the active node has failed
)

// NewForwarder gives the node the part that passes connections on to the active node. It must be called before the node
// serves. self is the id of this node, and dial is that of Gateway.
func (n *Node) NewForwarder(self uint8, dial func(ctx context.Context, addr string) (net.Conn, error)) *forward.Server {
	n.forwarder = forward.New(forward.Config{
		Node: gateway{n, dial}, Self: self, Secret: n.cfg.ClusterSecret,
		MaxConnections: n.cfg.MaxConnections + connlimit.ExtraSlots, ProxyProtocol: n.cfg.ProxyProtocol,
		Log: n.cfg.Log,
	})
	return n.forwarder
}

func (g gateway) ServeHere(client net.Conn, tunnelFailed bool) {
	slot, ok := g.takeSlot(nil)
	g.mu.Lock() // Shutdown takes it before it waits for the connections
	defer g.mu.Unlock()
	switch {
	case !ok || g.stopping.Load():
		_ = client.Close()
	case tunnelFailed || g.CutOff():
		g.open(client, slot, addressOf(client), notForwarded)
	default:
		g.open(client, slot, addressOf(client), forwarded)
	}
}

// acceptTunnel takes a connection on which another node passes on a caller.
func (c *conn) acceptTunnel(line []byte) {
	onlyCertificates := c.certificate() != nil && len(c.n.cfg.ClusterSecret.All()) == 0
	c.tunneled = c.n.forwarder.Accept(c.nc, line, onlyCertificates && !c.isOfANode())
}

// endTunnel closes the connection if it is a tunnel whose client has closed it, and reports that. p may be nil.
func (c *conn) endTunnel(p *proxied) bool {
	if p == nil || p.CloseSecond == nil || !c.in.ended {
		return false
	}
	if c.tls != nil {
		_ = c.tls.CloseWrite() // the end of the tunnel tells the client the same
	}
	p.CloseSecond()
	return true
}

// Released clients fail a call that loses its connections twice within 3 s, unless the call was refused in
// between and has begun a new round (SPEC.md 13.7). So a young connection is refused for one round before it is closed.
const (
	youngFor   = locktable.Time(forward.Recovery)
	oneRound   = locktable.Time(4 * time.Millisecond)   // just below a client's shortest pause between two rounds
	manyRounds = locktable.Time(100 * time.Millisecond) // the first refused call may have been served elsewhere
)

// firstRefusal is the first request of a connection that the node could not serve in an outage. Any goroutine may use it.
type firstRefusal struct {
	at      atomic.Int64 // locktable.Time; 0: there is none
	keyHash atomic.Uint64
}

// forget is called when the outage is over.
func (r *firstRefusal) forget() {
	r.at.Store(0)
	r.keyHash.Store(0)
}

// refusedAgain notes that the node can't serve a request, and reports whether the first refused call has begun a
// new round. Only its key tells that: the client's other calls come at any time.
func (c *conn) refusedAgain(key []byte) bool {
	first, hash := &c.firstRefusal, locktable.HashKey(key)
	first.keyHash.CompareAndSwap(0, hash)
	first.at.CompareAndSwap(0, int64(c.n.now()))
	since := locktable.Time(c.lastRead.Load() - first.at.Load())
	sameCallAgain := since >= oneRound && hash == first.keyHash.Load()
	return sameCallAgain || since >= manyRounds
}

func (c *conn) isYoung() bool { return c.n.now()-c.opened < youngFor }

// moved answers a request with the address of the active node, unless the connection is never redirected.
// Called with the shard's lock held.
func (o *outbound) moved(sh *shard, op protocol.Op, key []byte) {
	c := o.c
	pos := sh.out.PosOfAnswer(locktable.Moved, 0)
	if c.arrival == direct {
		sh.counts.redirects++
		o.close(protocol.AppendMoved(o.open(pos), op, key, sh.active), sh.toFlush)
		return
	}
	again := c.refusedAgain(key)
	mayCloseAtOnce := c.arrival == forwarded && !c.isYoung()
	if again || mayCloseAtOnce {
		c.closeAfterFlush()
		return
	}
	text := "the active role has moved: connect again"
	if c.arrival == notForwarded {
		text = "this node can't forward the connection to the active node: see its log"
	}
	sh.counts.refused[protocol.CodeNoActive]++
	o.close(protocol.AppendError(o.open(pos), op, key, protocol.CodeNoActive, text), sh.toFlush)
}

// closeForwarded lets idle clients find the active node before their next call.
func (n *Node) closeForwarded() {
	n.slots.each(func(c *conn) {
		if c.arrival != direct && (!c.isYoung() || c.lifeline.Load() != nil) {
			c.closeAfterFlush()
		}
	})
}
