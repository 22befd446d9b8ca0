package callers

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// How each kind of caller connects, with or without TLS.

// ClientOptions are those of a Go client with a caller's account.
func (t *Target) ClientOptions(caller string) []client.Option {
	options := []client.Option{client.Secret(Secret(caller)), client.Logger(slog.New(slog.DiscardHandler))}
	if t.CA != nil {
		options = append(options, client.TLS(t.tlsConfig()))
	}
	return options
}

// tlsConfig returns nil for a cluster without TLS.
func (t *Target) tlsConfig() *tls.Config {
	if t.CA == nil {
		return nil
	}
	return &tls.Config{RootCAs: t.CA.Pool}
}

func (t *Target) dialClient(ctx context.Context, caller string) (*client.Client, error) {
	c, err := client.Dial(ctx, strings.Join(t.addrs(), ","), append(t.ClientOptions(caller), client.Name(caller))...)
	if err != nil {
		return nil, fmt.Errorf("the caller %s: %w", caller, err)
	}
	return c, nil
}

// dialWire opens a connection, and sends the hello of the caller WireCaller.
func (t *Target) dialWire(addr string) (*rig.Conn, error) {
	conn, err := rig.Dial(addr)
	if err != nil {
		return nil, err
	}
	config := t.tlsConfig()
	if config != nil {
		config.ServerName, _, _ = net.SplitHostPort(addr) // the dial has checked it
		conn = rig.NewConn(tls.Client(conn.Conn, config))
		_ = conn.SetReadDeadline(time.Now().Add(silentAfter)) // the first write waits for the handshake
	}
	_, err = conn.Ask(silentAfter, "H 1 %s %s", WireCaller, Secret(WireCaller))
	if err != nil {
		_ = conn.Close() // the first error counts
		return nil, err
	}
	return conn, nil
}

// environment configures the client of another process.
func (t *Target) environment(caller, secretFile string, addrs []string) []string {
	variables := []string{"STILE_ADDRS=" + strings.Join(addrs, ","), "STILE_NAME=" + caller, "STILE_SECRET_FILE=" + secretFile}
	if t.CA != nil {
		variables = append(variables, "STILE_TLS_CA="+t.CA.File)
	}
	return variables
}

// url is that of a path on a node's HTTP port.
func (t *Target) url(node int, path string) string {
	if t.CA != nil {
		return "https://" + t.Nodes[node].HTTP + path
	}
	return "http://" + t.Nodes[node].HTTP + path
}
