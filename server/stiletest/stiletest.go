// Package stiletest runs the real node in a test's own process, as httptest does for an HTTP server.
//
//	srv := stiletest.NewServer(t)
//	locks, err := client.Dial(t.Context(), srv.Addr)
//
// The nodes ignore STILE_… variables, log their errors to the test, and end with it. Tokens of two
// servers don't compare, so give each server a fresh resource to guard.
//
// # Virtual time
//
// A server that is started inside [testing/synctest.Test] runs on the bubble's clock, so a lease of an hour
// ends at once. It has no ports then: give the client [Server.Dial] as its dialer.
package stiletest

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/assembly/testserver"
)

// Server is one node or a cluster. Its methods end the test with Fatal if they fail. Nodes are
// numbered from 0, in the order of Addr.
type Server struct {
	// Addr has the addresses of all nodes, with commas between them, as the client takes them. They stay
	// the same across restarts.
	Addr string

	t       testing.TB
	network testserver.Network
	log     *testLog

	turn   chan struct{} // guards server. Virtual time would stand still while a goroutine waits for a mutex
	server *testserver.Server
}

// NewServer starts one node on a free port of 127.0.0.1, and returns when it serves. The flags are those
// of stiled, such as "--max-lease=1m".
func NewServer(t testing.TB, flags ...string) *Server {
	t.Helper()
	return start(t, 1, flags)
}

// NewCluster starts three nodes. They replicate with sync unless the flags say otherwise, and a node that
// returns stays a standby.
func NewCluster(t testing.TB, flags ...string) *Server {
	t.Helper()
	return start(t, 3, flags)
}

func start(t testing.TB, nodes int, flags []string) *Server {
	t.Helper()
	s := &Server{t: t, network: new(testserver.Loopback), log: &testLog{to: t.Output()}, turn: make(chan struct{}, 1)}
	if inBubble() {
		s.network = testserver.NewMemory()
	}
	t.Cleanup(s.Close)
	s.do(func() (err error) {
		s.server, err = testserver.New(s.network, nodes, flags, s.log)
		return err
	})
	s.Addr = strings.Join(s.server.Addrs(), ",")
	return s
}

// inBubble tells by the clock, which begins in the year 2000 there.
func inBubble() bool { return time.Now().Year() < 2020 }

// Dial connects to a node, also on virtual time. It fits the client's option Dialer.
func (s *Server) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	return s.network.Dial(ctx, addr)
}

// Break ends the locks on a key, as an operator can. A holder learns of it at its next renewal or its
// release. It is an error if nobody holds the key.
func (s *Server) Break(key string) {
	s.t.Helper()
	s.do(func() error { return s.server.Break(key) })
}

// Held reports whether anybody holds the key.
func (s *Server) Held(key string) (held bool) {
	s.t.Helper()
	s.do(func() (err error) {
		held, err = s.server.Held(key)
		return err
	})
	return held
}

// Restart kills all nodes, starts them again, and returns when they serve. All locks are lost, unless the
// flags have --replication=quorum. Tokens go on rising.
func (s *Server) Restart() {
	s.t.Helper()
	s.do(func() error { return s.server.Restart() })
}

// Failover kills the active node, and returns the next one when that serves.
func (s *Server) Failover() (active int) {
	s.t.Helper()
	s.do(func() (err error) {
		active, err = s.server.Failover()
		return err
	})
	return active
}

// Active returns the active node, and waits for one if need be.
func (s *Server) Active() (active int) {
	s.t.Helper()
	s.do(func() (err error) {
		active, err = s.server.Active()
		return err
	})
	return active
}

// Kill ends a node as kill -9 does.
func (s *Server) Kill(node int) {
	s.t.Helper()
	s.do(func() error { return s.server.Kill(node) })
}

// Stop ends a node as SIGTERM does: it hands off its role first.
func (s *Server) Stop(node int) {
	s.t.Helper()
	s.do(func() error { return s.server.Stop(node) })
}

// Start starts a node again, and returns when it has caught up.
func (s *Server) Start(node int) {
	s.t.Helper()
	s.do(func() error { return s.server.Start(node) })
}

// Close ends the nodes and removes their files. The end of the test calls it.
func (s *Server) Close() {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	if s.server != nil {
		s.server.Close()
	}
	s.log.close()
}

func (s *Server) do(f func() error) {
	s.t.Helper()
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	if err := f(); err != nil {
		s.t.Fatal("stiletest: ", err)
	}
}

// testLog drops what a node's last goroutines log after the test, which would panic.
type testLog struct {
	mu sync.Mutex
	to io.Writer
}

func (l *testLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.to.Write(line)
}

func (l *testLog) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.to = io.Discard
}
