package node

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/stile-lock/stile/server/internal/peers/transport"
	"github.com/stile-lock/stile/server/internal/system/proxyproto"
)

// proxied is a connection that may come through a proxy.
type proxied = proxyproto.Conn

// isProxyHeader reports whether b is the beginning of a proxy's header.
func isProxyHeader(b []byte) bool { return proxyproto.IsHeader(b) }

// proxyHint is the error for a header that has come in place of a request. A standby without --proxy-protocol passes
// the header on to the active node.
func (n *Node) proxyHint() string {
	if !n.cfg.ProxyProtocol {
		return "a proxy sends the PROXY protocol: start the node with --proxy-protocol, or turn it off at the proxy"
	}
	return fmt.Sprintf("a PROXY header has come too late or twice: let one proxy send it within %v of connecting, "+
		"and check that the other nodes expect the header too", proxyproto.HeaderTimeout)
}

// readProxyHeader reads the header, if there is one, and counts the connection for the
// client's address. It reports false if the connection must be closed.
func (c *conn) readProxyHeader(p *proxied) bool {
	c.deadline(time.Now().Add(c.patience(proxyproto.Patience(true, c.n.cfg.HandshakeTimeout))))
	err := p.ReadHeader()
	c.deadline(time.Time{})
	if err != nil {
		c.n.logs.badProxy.Log(c.n.cfg.Log, slog.LevelWarn, "client refused", slog.Any("error", err), slog.String("remote", transport.Remote(p)))
		return false
	}
	c.addr = addressOf(p)
	c.limits.SetAddress(c.n.now(), c.addr)
	return true
}
