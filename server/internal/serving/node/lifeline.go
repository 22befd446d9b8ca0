package node

import (
	"log/slog"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/admit"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/system/proxyproto"
	"github.com/stile-lock/stile/server/internal/system/tcpstate"
)

// A lifeline is a connection that only the end of its client's process closes in order (SPEC.md 4.10).

// exitAgainAfter says when an exit is applied again. The client's last acquires may still be on their way over its
// other connections, or wait for the end of their account's pause.
var exitAgainAfter = [...]time.Duration{50 * time.Millisecond, 2500 * time.Millisecond}

// canBeLifeline reports whether the kernel can tell how the connection ends.
func (c *conn) canBeLifeline() bool { return tcpstate.Known && c.raw != nil }

// becomeLifeline handles an X.
func (c *conn) becomeLifeline() {
	r := &c.req
	// It is stored first, so that either closeForwarded finds it, or the new mode is seen below.
	c.lifeline.Store(&admit.Exit{Tie: locktable.Tie(r.Nonce), Account: c.account.Load(), Delay: r.Lease})
	code, text := c.lifelineRefusal()
	seen := c.isSeenAs(r.Key, locktable.Tie(r.Nonce))
	if code != 0 || !seen {
		c.lifeline.Store(nil)
	}
	if code != 0 {
		c.refuse(r.Op, r.Key, code, text)
		return
	}
	c.out.close(protocol.AppendLifeline(c.out.open(0), r.Key, seen), &c.toFlush)
}

func (c *conn) lifelineRefusal() (code protocol.Code, text string) {
	if !c.canBeLifeline() {
		return protocol.CodeUnknownOp, "only nodes on Linux take lifelines, and only over TCP"
	}
	serves, _ := c.n.Serving()
	if c.arrival != direct && !serves { // it may be the only lifeline of its client
		return protocol.CodeNoActive, "this node is not the active one: connect again"
	}
	return 0, ""
}

// isSeenAs reports whether the client has the address that it states, without a proxy in between.
func (c *conn) isSeenAs(stated []byte, tie locktable.Tie) bool {
	if p, ok := c.base.(*proxied); ok && !p.Direct() {
		return false
	}
	addr, err := netip.ParseAddrPort(string(stated))
	remote, ok := c.base.RemoteAddr().(*net.TCPAddr)
	if err != nil || !ok {
		return false
	}
	own, seen := proxyproto.Plain(addr), proxyproto.Plain(remote.AddrPort())
	return own.Addr() == seen.Addr() && c.n.admit.MayBeDirect(tie, own.Port() == seen.Port())
}

// endLifeline is called when the connection is no longer read, and before this side is closed.
func (c *conn) endLifeline() {
	lifeline := c.lifeline.Load()
	if lifeline == nil || !tcpstate.ClosedByPeer(c.base.(syscall.Conn)) {
		return
	}
	n, name := c.n, c.clientName()
	e := *lifeline
	e.At = n.now()
	n.admit.NoteExit(e)
	n.applyExit(e, name)
	for _, after := range exitAgainAfter {
		time.AfterFunc(after, func() { n.applyExit(e, name) })
	}
}

func (n *Node) applyExit(e admit.Exit, client string) {
	var t toFlush
	locks := 0
	for _, sh := range n.shards {
		n.exitResumed(e, sh)
		n.waitForLoop()
		sh.lock(&t)
		locks += sh.admit.Exit(n.now(), e)
		sh.unlock()
		t.flush()
	}
	if locks > 0 {
		n.logs.exited.Log(n.cfg.Log, slog.LevelInfo, "a holder has exited", slog.String("client", client), slog.Int("locks", locks), slog.Duration("free_after", e.Delay))
	}
}
