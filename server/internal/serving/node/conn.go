package node

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/admit"
	"github.com/stile-lock/stile/server/internal/core/connlimit"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/peers/transport"
)

// conn is a client's connection. One goroutine reads it and handles its lines; answers
// leave through out.
type conn struct {
	socket
	identity
	n       *Node
	session locktable.Session
	addr    netip.Addr // from addressOf
	opened  locktable.Time
	arrival arrival
	limits  connlimit.Conn
	out     outbound

	// Only the reader uses these.
	in          input
	req         admit.Request // its Owner stays from one request to the next, and is nil before a hello
	toFlush     toFlush
	turn        turn
	delayed     bool // since the last read, a request was held back or postponed
	hasReleased bool // likewise, a release has succeeded
	hasNonces   bool // see noteNonce
	// tunneled is the client that another node passes on through this connection. It gets the slot next.
	tunneled net.Conn

	closing  atomic.Bool  // see shut
	revoked  atomic.Bool  // see revoke
	lastRead atomic.Int64 // locktable.Time
	pending  atomic.Int32 // acquires and watches without an answer
	// pendingAt is when the sweep for idle connections last found a pending acquire. Only
	// that sweep uses it.
	pendingAt locktable.Time

	passedOverAt atomic.Int64               // locktable.Time; 0: never
	lifeline     atomic.Pointer[admit.Exit] // nil: it is none
	firstRefusal firstRefusal
}

const (
	// lingerFor is how long the node still reads a connection that it closes: a reset
	// could lose the last answer.
	lingerFor = time.Second
	// lingerStopping is the same while the whole node stops.
	lingerStopping = 100 * time.Millisecond
)

// serve reads the connection until it ends.
func (c *conn) serve() {
	p, _ := c.base.(*proxied)
	if p != nil && c.arrival == direct && !c.readProxyHeader(p) {
		c.base.Close()
		return
	}
	if c.tls != nil && !c.handshake() {
		return
	}
	c.keepChains()
	c.joinByCertificate()
	c.limits.Ready(c.n.now())
	if c.n.cfg.Cluster != nil && c.arrival == direct && c.passToCluster() {
		return
	}
	c.limits.MarkClient()
	graceful := c.read()
	c.endLifeline()
	if graceful {
		c.tellOfLimit()
	}
	stalled := false // answers have waited in vain
	switch {
	case graceful && c.revoked.Load():
		stalled = !c.sendLastAnswers()
	case graceful && c.arrival != direct && c.closing.Load():
		c.closeAfterFlush()
		c.out.drain() // its client lives, and must get the grants too
	}
	// The session leaves the lock table before anything can block.
	c.out.stop(&c.toFlush)
	if c.pending.Load() > 0 {
		for _, sh := range c.n.shards {
			sh.drop(c.session, &c.toFlush)
		}
	}
	c.toFlush.flush()
	if graceful {
		if !stalled {
			c.out.drain()
		}
		c.limits.MarkLingering()
		if c.endTunnel(p) {
			return
		}
		c.linger()
	}
	c.base.Close()
}

// tellOfLimit sends `limit` as the last answer, if the connection is closed because of a limit (SPEC.md 11.5).
func (c *conn) tellOfLimit() {
	if exceeded := c.limits.Reject(); exceeded != "" {
		c.refuse(0, nil, protocol.CodeLimit, exceeded)
		c.n.logLimit(exceeded, slog.String("remote", transport.Remote(c.nc)), slog.String("client", c.clientName()))
	}
}

// logLimit warns of a refused connection, because a client that was redirected here may blame its network.
func (n *Node) logLimit(exceeded string, attrs ...slog.Attr) {
	n.logs.atLimit.Log(n.cfg.Log, slog.LevelWarn, "connection refused at a limit", append([]slog.Attr{slog.String("reason", exceeded)}, attrs...)...)
}

// patience is how long the client may take for its part of a handshake. A connection over a limit gets less than
// the usual time, because it can't be evicted from its slot yet.
func (c *conn) patience(usual time.Duration) time.Duration {
	if c.limits.OverLimit() {
		return lingerFor
	}
	return usual
}

// refuse answers the line that is being handled with an error.
func (c *conn) refuse(op protocol.Op, key []byte, code protocol.Code, text string) {
	c.n.counts.refused[code].Add(1)
	c.audit(op, key, code)
	buf := protocol.AppendError(c.out.open(0), op, key, code, text)
	if op == 0 { // the caller closes the connection
		c.out.closeLast(buf, &c.toFlush)
		return
	}
	c.out.close(buf, &c.toFlush)
}

// deadline sets one for the exchange before the first line.
func (c *conn) deadline(d time.Time) {
	c.nc.SetDeadline(d)
	c.shutAgain()
}

// shutAgain follows each new deadline, which may have undone a shut.
func (c *conn) shutAgain() {
	if c.closing.Load() || c.n.stopping.Load() {
		c.shut()
	}
}

// shut has the reader close the connection after all answers are written.
func (c *conn) shut() {
	c.closing.Store(true)
	c.nc.SetReadDeadline(time.Unix(1, 0))
}

// closeAfterFlush closes the connection after the answers that it has by now. The client would take a later answer for
// that of an unanswered request.
func (c *conn) closeAfterFlush() {
	c.out.mu.Lock()
	c.out.box.Closed = true
	c.out.mu.Unlock()
	c.shut()
}

// linger closes the sending half and reads on for a moment. Closing a connection with
// unread input would reset it, and the client could lose answers that it has not read yet.
func (c *conn) linger() {
	c.nc.SetWriteDeadline(time.Now().Add(lingerFor))
	if closeWrite(c.nc) != nil {
		return
	}
	c.base.SetReadDeadline(time.Now().Add(c.n.lingerTime()))
	if !c.limits.Evicted() {
		io.CopyN(io.Discard, c.base, 1<<20)
	}
}

// debug logs an event of the connection.
func (c *conn) debug(event string) {
	if !c.n.cfg.Log.Enabled(context.Background(), slog.LevelDebug) {
		return
	}
	c.n.cfg.Log.Debug(event, slog.String("remote", transport.Remote(c.nc)), slog.String("client", c.clientName()))
}

// cutOff cuts the connection because of a problem.
func (c *conn) cutOff(reason string) {
	c.n.counts.resets.Add(1)
	c.n.cfg.Log.Debug("connection cut off", slog.String("reason", reason), slog.String("remote", transport.Remote(c.nc)))
	c.cut()
}
