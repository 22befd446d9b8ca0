package service

import (
	"io"
	"log/slog"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/peers/clusterloop"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
)

// with returns the default settings without an admin port, and with changes.
func with(changes ...func(*config.Config)) *config.Config {
	c, err := config.ParseFlags([]string{"--admin=off"}, io.Discard)
	if err != nil {
		panic(err)
	}
	for _, change := range changes {
		change(c)
	}
	return c
}

// stateDir makes a state directory. Its removal is repeated, as a node that was closed
// may still be storing an epoch there.
func stateDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for begin := time.Now(); os.RemoveAll(dir) != nil && time.Since(begin) < patience; {
			time.Sleep(time.Millisecond)
		}
	})
	return dir
}

func waitFor(t *testing.T, what string, done func() bool) {
	t.Helper()
	for began := time.Now(); !done(); time.Sleep(time.Millisecond) {
		if time.Since(began) > patience {
			t.Fatalf("waited in vain: %s", what)
		}
	}
}

// startPair starts two nodes in this process. It returns the active one and its listener when the other
// has its table.
func startPair(t *testing.T, mode contract.Durability) (net.Listener, *Service) {
	var listeners []net.Listener
	var peers contract.List
	for id := range uint8(2) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		listeners, peers = append(listeners, l), append(peers, contract.Peer{ID: id, Addr: l.Addr().String()})
	}
	var nodes []*Service
	for i, l := range listeners {
		cfg := with(func(c *config.Config) {
			c.PeerList, c.Self, c.Durability, c.StateDir = peers, i, mode, stateDir(t)
			c.FailureTimeout = patience // a slow machine must not cause a failover
		})
		nodes = append(nodes, startOn(t, cfg, l, slog.DiscardHandler))
	}
	waitFor(t, "an active node with a standby", func() bool {
		return nodes[0].Status().Role == contract.Active.String() && nodes[1].Status().Complete
	})
	return listeners[0], nodes[0]
}

// startAlone starts a node with default settings, and returns its listener.
func startAlone(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	startOn(t, with(func(c *config.Config) { c.StateDir = stateDir(t) }), l, slog.DiscardHandler)
	return l
}

// startOn starts a node that ends with the test.
func startOn(t *testing.T, cfg *config.Config, l net.Listener, log slog.Handler) *Service {
	t.Helper()
	s, err := Start(cfg, Host{Log: slog.New(log), Listener: l})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		s.Kill()
		s.Close()
	})
	return s
}

// startWithClock starts a node that has its own wall clock, and no ports. Kill ends the node.
func startWithClock(t *testing.T, cfg *config.Config, store *fencing.Store, wall func() time.Time) *Service {
	t.Helper()
	s := &Service{cfg: cfg, log: slog.New(slog.DiscardHandler)}
	lc := clusterloop.Config{Config: cfg, MaxVersion: maxVersion(cfg), Addr: new(net.TCPAddr), Store: store, Wall: wall, Log: s.log}
	err := s.startWithFiles(lc, 0)
	if err != nil {
		t.Fatal(err)
	}
	return s
}
