package node

import (
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/peers/transport"
)

// handshake does the TLS handshake. If that fails, it closes the connection and reports
// false.
func (c *conn) handshake() bool {
	c.deadline(time.Now().Add(c.patience(c.n.cfg.HandshakeTimeout)))
	err := c.tls.Handshake()
	c.deadline(time.Time{})
	if err == nil {
		return true
	}
	c.n.handshakeFailed(c.base, err)
	c.base.Close()
	return false
}

// handshakeFailed logs why a handshake failed, and answers the client if it speaks no TLS.
func (n *Node) handshakeFailed(base net.Conn, err error) {
	var plain tls.RecordHeaderError
	switch {
	case errors.As(err, &plain) && plain.Conn != nil:
		text := "this node speaks TLS"
		if isProxyHeader(plain.RecordHeader[:]) {
			text = n.proxyHint()
			n.logs.badProxy.Log(n.cfg.Log, slog.LevelWarn, "client refused", slog.String("error", text), slog.String("remote", transport.Remote(base)))
		}
		base.SetWriteDeadline(time.Now().Add(lingerFor))
		base.Write(protocol.AppendError(nil, 0, nil, protocol.CodeBadRequest, text))
		n.cfg.Log.Debug("client refused", slog.String("error", "no TLS"), slog.String("remote", transport.Remote(base)))
	case errors.Is(err, io.EOF), errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, errConnReset):
		n.cfg.Log.Debug("TLS handshake not finished", slog.String("remote", transport.Remote(base)), slog.Any("error", err))
	default:
		n.logs.badHandshake.Log(n.cfg.Log, slog.LevelWarn, "TLS handshake failed", slog.String("remote", transport.Remote(base)), slog.Any("error", err))
	}
	// A reset could lose the answer, so read what the client has sent.
	if closeWrite(base) == nil {
		base.SetReadDeadline(time.Now().Add(n.lingerTime()))
		io.CopyN(io.Discard, base, 64<<10)
	}
}

// closeWrite closes the sending half of a connection: of its TLS, and then of the TCP below.
func closeWrite(nc net.Conn) error {
	half, ok := nc.(interface{ CloseWrite() error })
	if !ok {
		return errors.ErrUnsupported
	}
	err := half.CloseWrite()
	if over, ok := nc.(*tls.Conn); ok && err == nil {
		return closeWrite(over.NetConn())
	}
	return err
}

// lingerTime is how long the node still reads a connection that it closes.
func (n *Node) lingerTime() time.Duration {
	if n.stopping.Load() {
		return lingerStopping
	}
	return lingerFor
}
