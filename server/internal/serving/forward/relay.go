package forward

import (
	"context"
	"errors"
	"io"
	"net"
	"time"

	"github.com/stile-lock/stile/server/internal/system/tcpstate"
)

const (
	// lastAnswers is how long a tunnel stays open after the role has left its node. That node closes the
	// tunnel itself, after its last answers, unless it has vanished.
	lastAnswers = helloTime
	// lingerFor is how long a client is still read after the last answer (SPEC.md 11.4). It is short, because
	// at the limit of connections other clients wait for the place.
	lingerFor = 100 * time.Millisecond
	// writeTimeout ends a client that does not read (SPEC.md 11.6).
	writeTimeout = 10 * time.Second

	bufferSize = 4 << 10
)

// relay passes bytes in both directions, until the tunnel ends or its node is no longer the active one.
func (s *Server) relay(client net.Conn, tunnel *net.TCPConn, active string) {
	ctx, cancel := context.WithCancel(s.life)
	defer cancel()
	go func() {
		s.awaitMove(ctx, active)
		// Not a half-close: the other node would leave grants out of the answers that the client still reads.
		reset(tunnel)
	}()
	clientEnded := make(chan struct{})
	go func() {
		defer close(clientEnded)
		passRequests(tunnel, client)
	}()
	passAnswers(client, tunnel)
	cancel()
	_ = tcpOf(client).CloseWrite()
	_ = client.SetReadDeadline(time.Now().Add(lingerFor))
	<-clientEnded
	_ = client.Close()
}

// passRequests reads the client to its end, also after the tunnel has failed: closing a connection with unread
// input would reset it.
func passRequests(tunnel *net.TCPConn, client net.Conn) {
	buf := make([]byte, bufferSize)
	for {
		n, err := client.Read(buf)
		if n > 0 {
			_, _ = tunnel.Write(buf[:n]) // passAnswers meets the same failure
		}
		switch {
		case errors.Is(err, io.EOF) && (!tcpstate.Known || tcpstate.ClosedByPeer(tcpOf(client))): // see forDirectClient
			_ = tunnel.CloseWrite()
			return
		case err != nil:
			reset(tunnel) // so that no request arrives later (SPEC.md 11.3)
			return
		}
	}
}

func passAnswers(client net.Conn, tunnel *net.TCPConn) {
	buf := make([]byte, bufferSize)
	for {
		n, err := tunnel.Read(buf)
		if err != nil {
			return
		}
		_ = client.SetWriteDeadline(time.Now().Add(writeTimeout))
		_, err = client.Write(buf[:n])
		if err != nil {
			reset(tcpOf(client))
			return
		}
	}
}

// awaitMove returns when a tunnel to a node has become useless, or when ctx ends. While this node does not
// know which node is active, the tunnel may still be the best way there.
func (s *Server) awaitMove(ctx context.Context, from string) {
	for {
		active, known, changed := s.cfg.Node.Route()
		var over <-chan time.Time
		if known && active != from {
			over = time.After(lastAnswers)
		}
		select {
		case <-changed:
		case <-over:
			return
		case <-ctx.Done():
			return
		}
	}
}

func reset(tcp *net.TCPConn) {
	_ = tcp.SetLinger(0)
	_ = tcp.Close()
}

// tcpOf returns the connection below TLS and the PROXY protocol, or nil if that is not TCP.
func tcpOf(nc net.Conn) *net.TCPConn {
	for {
		over, ok := nc.(interface{ NetConn() net.Conn })
		if !ok {
			tcp, _ := nc.(*net.TCPConn)
			return tcp
		}
		nc = over.NetConn()
	}
}
