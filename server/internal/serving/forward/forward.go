// Package forward lets any node of a cluster stand in for the active one. A standby opens a tunnel to the
// active node for each connection of --listen-forward, and passes the bytes through (SPEC.md 12.8). The
// client's TLS and its secret are checked by the active node alone. Admin requests use such tunnels too.
//
//   - forward.go: the listener, and where a connection is served
//   - relay.go: passing the bytes through, and when that ends
//   - reset.go: how the active node ends a tunnel
//   - stop.go: the stop of a node
//   - tunnel.go: the handshake of a tunnel
//   - admin.go: tunnels between admin servers
//
// What arrives through a tunnel is never passed on again, so there are no loops.
package forward

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/internal/peers/transport"
	"github.com/stile-lock/stile/server/internal/system/proxyproto"
	"github.com/stile-lock/stile/server/internal/system/ratelog"
	"github.com/stile-lock/stile/server/internal/system/secrets"
	"github.com/stile-lock/stile/server/internal/system/tcpstate"
)

// Node is the node that a Server belongs to.
type Node interface {
	// Route returns the address of the active node, or "" if this node answers requests itself. known is false
	// while the node holds requests back. changed is closed when the result may be another one.
	Route() (active string, known bool, changed <-chan struct{})
	// Serving reports whether this node is the active one.
	Serving() (serves bool, active string)
	// Dial connects to the port of another node, with TLS if the nodes have it.
	Dial(ctx context.Context, addr string) (net.Conn, error)
	// ServeHere serves a client in the background, and never redirects it. tunnelFailed says that another
	// node is active, and has not taken the client.
	ServeHere(client net.Conn, tunnelFailed bool)
}

// Config has the settings of a Server.
type Config struct {
	Node   Node
	Self   uint8        // the id of this node
	Secret *secrets.Set // of the cluster; may be nil
	// MaxConnections is how many clients are passed on at the same time. It must be more than the active node
	// serves, which tells the others of its limit.
	MaxConnections int
	// ProxyProtocol allows a header with the client's address.
	ProxyProtocol bool
	Log           *slog.Logger
}

const (
	// reachWithin is how long a node looks for the active one before it answers the client itself. The client
	// needs the answer to its hello within 1 s, or its calls fail (SPEC.md 13.2, 13.7).
	reachWithin = 600 * time.Millisecond
	// firstPause is the time until a failed tunnel is tried again. It doubles.
	firstPause = 5 * time.Millisecond
	// helloTime is how long a new connection is left open for its hello. A client takes an earlier end for a
	// dead address.
	helloTime = 250 * time.Millisecond
	// acceptPause follows a failed accept.
	acceptPause = 100 * time.Millisecond
)

// Server is both ends of a node's tunnels.
type Server struct {
	cfg       Config
	slots     chan struct{} // has an element for each client that is being passed on
	admin     atomic.Pointer[adminListener]
	hadClient atomic.Bool               // from the listener or through a tunnel
	changed   atomic.Pointer[time.Time] // see NoteChange

	life context.Context
	end  context.CancelFunc

	acceptFailed, badHeader, unreached, rejected ratelog.Line
}

// New returns a server without a listener.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg, slots: make(chan struct{}, cfg.MaxConnections)}
	s.life, s.end = context.WithCancel(context.Background())
	return s
}

// Serve accepts clients until the TCP listener is closed.
func (s *Server) Serve(l net.Listener) {
	for {
		client, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			s.acceptFailed.Log(s.cfg.Log, slog.LevelError, "accept failed", slog.Any("error", err))
			time.Sleep(acceptPause)
			continue
		}
		s.hadClient.Store(true)
		s.slots <- struct{}{}
		go func() {
			s.serve(&proxyproto.Conn{TCPConn: client.(*net.TCPConn)})
			<-s.slots
		}()
	}
}

func (s *Server) serve(client *proxyproto.Conn) {
	if s.cfg.ProxyProtocol {
		_ = client.SetReadDeadline(time.Now().Add(proxyproto.HeaderTimeout))
		err := client.ReadHeader()
		if err != nil {
			s.badHeader.Log(s.cfg.Log, slog.LevelWarn, "client refused", slog.Any("error", err), slog.String("remote", transport.Remote(client)))
			_ = client.Close()
			return
		}
		_ = client.SetReadDeadline(time.Time{})
	}
	p := forClient
	if tcpstate.Known && client.Direct() {
		p = forDirectClient
	}
	tunnel, active, err := s.reachActive(s.life, p, client.RemoteAddr().(*net.TCPAddr).AddrPort())
	if tunnel == nil {
		s.cfg.Node.ServeHere(client, err != nil)
		return
	}
	transport.Tune(client)
	s.relay(client, tcpOf(tunnel), active)
}

// reachActive opens a tunnel to the active node, and follows the role while it moves. Without a tunnel and
// without an error, no other node is known to be active.
func (s *Server) reachActive(ctx context.Context, p purpose, caller netip.AddrPort) (tunnel net.Conn, active string, err error) {
	ctx, cancel := context.WithTimeout(ctx, reachWithin)
	defer cancel()
	for pause := firstPause; ; pause *= 2 {
		active, known, changed := s.cfg.Node.Route()
		if active == "" && (known || ctx.Err() != nil) {
			return nil, "", nil
		}
		if ctx.Err() != nil {
			if err != nil {
				s.unreached.Log(s.cfg.Log, slog.LevelWarn, "can't forward to the active node", slog.String("active", active), slog.Any("error", err))
			}
			return nil, "", err
		}
		if active != "" {
			tunnel, failure := s.dialUnless(ctx, changed, active, p, caller)
			if failure == nil {
				return tunnel, active, nil
			}
			if err == nil || ctx.Err() == nil { // a try that was cut short says less than the one before
				err = failure
			}
		}
		select {
		case <-changed:
			pause = firstPause
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// dialUnless is dial, but gives up when the route changes: the node that is dialed may have vanished.
func (s *Server) dialUnless(ctx context.Context, changed <-chan struct{}, addr string, p purpose, caller netip.AddrPort) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-changed:
			cancel()
		case <-ctx.Done():
		}
	}()
	return s.dial(ctx, addr, p, caller)
}
