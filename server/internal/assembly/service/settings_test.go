package service

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// patience is for busy machines. It only matters for how long a failing test takes.
const patience = 20 * time.Second

func set(secrets ...string) (all [][]byte) {
	for _, s := range secrets {
		all = append(all, []byte(s))
	}
	return all
}

// lines is a log that may be read while it is written.
type lines struct {
	mu  sync.Mutex
	out bytes.Buffer
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.out.Write(b)
}

func (l *lines) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.out.String(), text)
}

// Nodes log once that their client secrets differ, and again when they have one in common.
func TestPeersThatAskForOtherSecrets(t *testing.T) {
	var listeners []net.Listener
	var list contract.List
	for id := range 2 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		listeners = append(listeners, l)
		list = append(list, contract.Peer{ID: uint8(id), Addr: l.Addr().String()})
	}
	var logs [2]lines
	var hosts [2]*Service
	start := func(id int, clients [][]byte) {
		cfg := with(func(c *config.Config) {
			c.ForgetLocks()
			c.StateDir = stateDir(t)
			c.PeerList, c.Self, c.FailureTimeout = list, id, 5*time.Second
			c.Secrets, c.ClusterSecret = secrets.NewSet(clients...), secrets.NewSet([]byte("of the cluster"))
		})
		hosts[id] = startOn(t, cfg, listeners[id], slog.NewTextHandler(&logs[id], nil))
	}
	start(0, set("old"))
	if hosts[0].loop.PeerConnected() {
		t.Error("a peer that has not started has connected")
	}
	start(1, set("new"))
	until := func(what string, ok func() bool) {
		t.Helper()
		for begin := time.Now(); !ok(); time.Sleep(5 * time.Millisecond) {
			if time.Since(begin) > patience {
				t.Fatalf("not within %v: %s\n%s\n%s", patience, what, &logs[0].out, &logs[1].out)
			}
		}
	}
	const differs, again = "peer has different settings", "peer has the same settings again"
	see := func(problem string) {
		t.Helper()
		for _, h := range hosts {
			until("problem "+problem, func() bool {
				p := h.Status().Peers[0]
				said := strings.Join(p.Differs, "")
				return p.Reachable && p.Problem == "" && (said == "") == (problem == "") && strings.Contains(said, problem)
			})
		}
	}
	see("another secret")
	if !hosts[0].loop.PeerConnected() {
		t.Error("no peer has connected")
	}
	hosts[0].cfg.Secrets.Replace(set("old", "new"))
	see("")
	hosts[1].cfg.Secrets.Replace(set("new", "newer"))
	see("")
	hosts[0].cfg.Secrets.Replace(nil)
	see("another secret")
	hosts[0].cfg.Secrets.Replace(set("newer"))
	see("")
	for id := range logs {
		until("both are logged", func() bool { return logs[id].count(again) == 2 })
		if n := logs[id].count(differs); n != 2 {
			t.Errorf("node %d logged %d differences, want 2:\n%s", id, n, &logs[id].out)
		}
	}
}
