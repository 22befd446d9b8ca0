package node

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/peers/clusterloop"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/storage/tablefile"
)

// StartPair starts two nodes in this process. It returns the active one and its listener when the other
// has its table.
func StartPair(t *testing.T, mode contract.Durability) (net.Listener, *Runtime) {
	var listeners []net.Listener
	var peers contract.List
	for id := range uint8(2) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		listeners, peers = append(listeners, l), append(peers, contract.Peer{ID: id, Addr: l.Addr().String()})
	}
	var nodes []*Runtime
	for i, l := range listeners {
		cfg := with(func(c *config.Config) {
			c.PeerList, c.Self, c.Durability, c.StateDir = peers, i, mode, stateDir(t)
			c.FailureTimeout = patience // a slow machine must not cause a failover
		})
		nodes = append(nodes, startOnDisk(t, cfg, l))
	}
	waitFor(t, "an active node with a standby", func() bool {
		return nodes[0].Status().Role == contract.Active.String() && nodes[1].Status().Complete
	})
	return listeners[0], nodes[0]
}

// StartAlone starts a node with default settings, and returns its listener.
func StartAlone(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	rt := startOnDisk(t, with(func(c *config.Config) { c.StateDir = stateDir(t) }), l)
	waitFor(t, "an active node", func() bool { return rt.Status().Role == contract.Active.String() })
	return l
}

// startOnDisk starts a node that stores its locks.
func startOnDisk(t *testing.T, cfg *config.Config, l net.Listener) *Runtime {
	store, err := fencing.OpenStore(cfg.StateDir)
	if err != nil {
		t.Fatal(err)
	}
	rc := RuntimeConfig{Config: cfg, Addr: l.Addr(), Store: store, Wall: time.Now, Log: slog.New(slog.DiscardHandler), History: new(History)}
	if cfg.Durability == contract.Quorum {
		rc.Quorum, err = OpenQuorumLog(cfg, rc.Log)
	} else {
		rc.Table, rc.Saved, err = tablefile.Home{StateDir: cfg.StateDir, Store: store, Logger: rc.Log}.Open(clusterloop.BootClock)
	}
	if err != nil {
		t.Fatal(err)
	}
	rt := newRuntime(t, rc)
	go rt.Node().Serve(l)
	t.Cleanup(func() {
		rt.Node().Shutdown(context.Background())
		rt.Close()
		store.Close()
	})
	return rt
}

func newRuntime(t testing.TB, rc RuntimeConfig) *Runtime {
	t.Helper()
	rt, err := NewRuntime(rc)
	if err != nil {
		t.Fatal(err)
	}
	return rt
}
