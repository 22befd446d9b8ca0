package node

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
)

// StartPair starts two nodes in this process. It returns the active one and its listener when the other
// has its table.
func StartPair(t *testing.T, replication string) (net.Listener, *Runtime) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var listeners []net.Listener
	var peers contract.List
	for id := range uint8(2) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(err)
		listeners, peers = append(listeners, l), append(peers, contract.Peer{ID: id, Addr: l.Addr().String()})
	}
	var nodes []*Runtime
	for i, l := range listeners {
		cfg := with(func(c *config.Config) {
			c.PeerList, c.Self, c.Replication, c.StateDir = peers, i, replication, stateDir(t)
			c.FailureTimeout = patience // a slow machine must not cause a failover
		})
		store, err := fencing.OpenStore(cfg.StateDir)
		must(err)
		rc := RuntimeConfig{Config: cfg, Store: store, Wall: time.Now, Log: slog.New(slog.DiscardHandler), History: new(History)}
		if replication == "quorum" {
			rc.Quorum, err = OpenQuorumLog(cfg, rc.Log)
			must(err)
		}
		rt := NewRuntime(rc)
		go rt.Node().Serve(l)
		nodes = append(nodes, rt)
		t.Cleanup(func() {
			rt.Node().Shutdown(context.Background())
			rt.Close()
			store.Close()
		})
	}
	waitFor(t, "an active node with a standby", func() bool {
		return nodes[0].Status().Role == contract.Active.String() && nodes[1].Status().Complete
	})
	return listeners[0], nodes[0]
}
