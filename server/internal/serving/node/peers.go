package node

import (
	"bytes"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/connlimit"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/peers/transport"
	"github.com/stile-lock/stile/server/internal/serving/forward"
	"github.com/stile-lock/stile/server/internal/system/ratelog"
)

// peerMark is the beginning of the first line that another node sends.
const peerMark = "N "

// passToCluster reads the first line. If another node has dialed, it passes the
// connection to the cluster and reports true. The limits are for clients, so this also
// happens to connections over a limit; a node sends its first line at once.
func (c *conn) passToCluster() bool {
	if c.limits.OverLimit() {
		c.deadline(time.Now().Add(connlimit.AfterOpening))
	}
	for {
		got, err := c.nc.Read(c.in.lines.Free())
		c.in.lines.Fed(got)
		first := c.in.lines.Rest()
		peer, known := c.n.isPeer(first)
		if peer || known || err != nil {
			c.deadline(time.Time{})
		}
		switch {
		case peer && c.n.forwarder != nil && forward.IsTunnel(first):
			c.acceptTunnel(first)
			return true
		case peer:
			c.n.cfg.Cluster.Peer(c.nc, append([]byte(nil), first...))
			return true
		case known || err != nil:
			c.in.peeked, c.in.peekErr = true, err
			return false
		}
	}
}

// isPeer reports whether another node has sent the first bytes of a connection, and
// whether they are enough to tell.
func (n *Node) isPeer(first []byte) (peer, known bool) {
	if k := min(len(first), len(peerMark)); string(first[:k]) != peerMark[:k] {
		return false, true
	}
	line, _, whole := bytes.Cut(first, []byte("\n"))
	if !whole {
		return false, len(first) >= protocol.MaxLine
	}
	return n.cfg.Cluster.IsPeer(line), true
}

// strayPeers records that members of a cluster dial this node although it has no --peers. This node grants locks
// independently of that cluster, so a lock can have two holders.
type strayPeers struct {
	until atomic.Int64 // locktable.Time, until which they are reported
	log   ratelog.Line
}

// noteStrayPeer is called with each malformed line.
func (c *conn) noteStrayPeer(now locktable.Time, line []byte) {
	cfg, stray := &c.n.cfg, &c.n.strayPeers
	alone := cfg.Cluster == nil || cfg.Self < 0
	if alone && transport.IsFirstLine(line) {
		stray.until.Store(int64(now + locktable.Time(time.Minute)))
		stray.log.Log(cfg.Log, slog.LevelError, "nodes of a cluster dial this node, which has no --peers", slog.String("remote", transport.Remote(c.nc)))
	}
}

// DialedByPeers reports whether the node has no cluster, and nodes of one have dialed it in the
// last minute.
func (n *Node) DialedByPeers() bool { return int64(n.now()) < n.strayPeers.until.Load() }
