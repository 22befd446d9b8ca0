package adminapi

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/url"
	"time"
)

// ErrClientPort means that an admin address leads to the port for lock clients.
var ErrClientPort = errors.New("this is a client port, not an admin port")

// probeTimeout limits how long the search for the cause delays an error.
const probeTimeout = time.Second

// isClientPort reports whether a request has failed because its server speaks the lock protocol.
// The error can't tell, because the request may have failed in the TLS handshake.
func (c *Client) isClientPort(ctx context.Context, server *url.URL, failure error) bool {
	op, ok := errors.AsType[*net.OpError](failure)
	if ok && op.Op == "dial" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	// A node with TLS refuses clear text in clear text, too. Only a proxy that ends TLS needs the handshake.
	if refusesHTTP(ctx, new(net.Dialer).DialContext, server.Host) {
		return true
	}
	return server.Scheme == "https" && refusesHTTP(ctx, (&tls.Dialer{Config: c.TLS}).DialContext, server.Host)
}

// refusesHTTP reports whether the server answers a request without any secret as SPEC.md 5.1 demands.
func refusesHTTP(ctx context.Context, dial func(ctx context.Context, network, addr string) (net.Conn, error), addr string) bool {
	conn, err := dial(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	_, _ = io.WriteString(conn, "GET /healthz HTTP/1.0\r\n\r\n") // after a failure, the read fails too
	const refusal = "E ? ? "
	answer := make([]byte, len(refusal))
	_, err = io.ReadFull(conn, answer)
	return err == nil && string(answer) == refusal
}
