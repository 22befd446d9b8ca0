package clusterloop

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
)

// site is a node of a cluster on loopback.
type site struct {
	cfg      Config
	listener net.Listener
	logged   *lines

	*Loop
	told *emptyNode
}

// sitesOf prepares a cluster that does not run yet.
func sitesOf(t *testing.T, nodes int, mode contract.Durability) (sites []*site) {
	var peers contract.List
	for id := range nodes {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		sites = append(sites, &site{listener: l, logged: new(lines)})
		peers = append(peers, contract.Peer{ID: uint8(id), Addr: l.Addr().String()})
	}
	for i, s := range sites {
		s.cfg = configOf(t, peers)
		s.cfg.Self = i
		s.cfg.Durability = mode
		s.cfg.Addr, s.cfg.Log = s.listener.Addr(), s.logged.logger()
		s.cfg.Heartbeat = 100 * time.Millisecond
		s.cfg.FailbackDelay = time.Second // if the second node is elected first
		s.cfg.StopTimeout = patience
		s.cfg.FailureTimeout, s.cfg.StartupTimeout = patience, patience // a slow machine must not cause a failover
	}
	return sites
}

func (s *site) start(t *testing.T) {
	var driver Driver = new(Priority)
	if s.cfg.Durability == contract.Quorum {
		log, err := raftlog.Open(raftlog.Config{
			StateDir: s.cfg.StateDir, Peers: s.cfg.PeerList, Self: s.cfg.Self, Logger: s.cfg.Log, CheckVersion: func(int) error { return nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		driver = &Quorum{Log: log}
	}
	s.Loop, s.told = startWith(t, s.cfg, driver)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("node %d: %+v\n%s", s.Self(), s.Status(), s.logged)
		}
	})
	go func() {
		for nc, err := s.listener.Accept(); err == nil; nc, err = s.listener.Accept() {
			s.Mesh().Accept(nc, nil)
		}
	}()
}

// listenAgain follows a Close of the listener, which lets the peers see that the node is down.
func (s *site) listenAgain(t *testing.T) {
	l, err := net.Listen("tcp", s.listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	s.listener = l
}

func waitFor(t *testing.T, what string, done func() bool) {
	t.Helper()
	for began := time.Now(); !done(); time.Sleep(2 * time.Millisecond) {
		if time.Since(began) > patience {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (s *site) waitToBeTold(t *testing.T, event string) {
	t.Helper()
	waitFor(t, fmt.Sprintf("node %d to be told %q", s.Self(), event), func() bool { return s.told.was(event) })
}

func TestTheLifeOfACluster(t *testing.T) {
	for name, mode := range map[string]contract.Durability{"async": contract.Memory, "quorum": contract.Quorum} {
		t.Run(name, func(t *testing.T) {
			sites := sitesOf(t, 3, mode)
			for _, s := range sites {
				s.start(t)
			}
			first, second := sites[0], sites[1]
			first.waitToBeTold(t, "role active")
			first.waitToBeTold(t, "mode serve")
			for _, s := range sites[1:] {
				s.waitToBeTold(t, "active "+first.Settings().Advertise)
				waitFor(t, "a stored version", func() bool { return s.cfg.Store.Version() == versions.Newest })
				waitFor(t, "a standby with the table", func() bool { return s.Status().Complete })
			}
			status := second.Status()
			peer := status.Peers[0]
			if status.Version != versions.Newest || status.Speaks != versions.Newest || peer.Speaks != versions.Newest || !second.PeerConnected() {
				t.Errorf("the status is %+v", status)
			}
			if !slices.Contains(status.Problems, limitReached) {
				t.Errorf("the problems are %q", status.Problems)
			}
			if mode == contract.Quorum && second.driver.(*Quorum).LogStatus().Writes.Count() == 0 {
				t.Error("the status of the log has no writes")
			}
			if _, granted := second.NextToken(); granted || second.Epoch() != 0 || second.TokensUsedUp() {
				t.Error("a standby has tokens")
			}
			before, _ := first.NextToken()
			if before == 0 || first.Epoch() == 0 || !fencing.HasEpoch(first.cfg.StateDir) || first.TokensUsedUp() {
				t.Errorf("the token is %d, of epoch %d, and an epoch is stored: %t", before, first.Epoch(), fencing.HasEpoch(first.cfg.StateDir))
			}

			waitFor(t, "a handoff", func() bool {
				id, err := first.HandOff(t.Context(), 1)
				tookLong := err != nil && first.Status().Active == 1
				return (err == nil && id == 1) || tookLong
			})
			if status := first.Status(); status.Active != 1 {
				t.Errorf("after the handoff: %+v", status)
			}
			second.waitToBeTold(t, "mode serve")
			if after, _ := second.NextToken(); after <= before {
				t.Errorf("token %d follows %d", after, before)
			}

			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			second.Leave(ctx)
			if ctx.Err() != nil || second.Status().Role == contract.Active.String() {
				t.Errorf("after leaving: %v, %+v", ctx.Err(), second.Status())
			}
			second.Close()
			first.waitToBeTold(t, "link lost")
			if _, err := second.HandOff(t.Context(), 0); !errors.Is(err, ErrStopped) || len(second.hello()) == 0 || second.Responds() != nil {
				t.Errorf("after the end a handoff fails with %v, and the hello is %q", err, second.hello())
			}
		})
	}
}

func TestAPeerThatIsDownIsNamedOnce(t *testing.T) {
	sites := sitesOf(t, 2, contract.Memory)
	s := sites[0]
	_ = sites[1].listener.Close()
	s.cfg.StartupTimeout = time.Millisecond
	s.start(t)
	s.waitToBeTold(t, "role active")
	waitFor(t, "several dials", func() bool { return s.logged.count("link: ") > 2 })
	status := s.Status()
	if peer := status.Peers[0]; peer.Problem == "" || peer.Cause == "" || s.PeerConnected() {
		t.Errorf("the peer is %+v", peer)
	}
	if count := s.logged.count(`level=INFO msg="can't connect to peer"`); count != 1 {
		t.Errorf("the refusal is logged %d times", count)
	}
}

func TestANodeWithAWrongListEnds(t *testing.T) {
	sites := sitesOf(t, 2, contract.Memory)
	s := sites[0]
	s.cfg.PeerList = slices.Clone(s.cfg.PeerList)
	s.cfg.PeerList[1].Addr = s.cfg.PeerList[0].Addr
	s.start(t)
	s.wantEnd(t, "rejected this one")
}

func TestANodeAlone(t *testing.T) {
	cfg := configOf(t, nil)
	l, _ := start(t, cfg)
	waitFor(t, "an epoch", func() bool { return l.Epoch() > 0 })
	l.Leave(t.Context())
	if l.Status().Role != contract.Active.String() || l.Settings().Heartbeat == cfg.Heartbeat {
		t.Errorf("its role is %s, and its heartbeat %v", l.Status().Role, l.Settings().Heartbeat)
	}
}

func TestAClockThatIsSetBackIsAProblem(t *testing.T) {
	cfg := configOf(t, nil)
	var slow atomic.Int64
	cfg.Wall = func() time.Time { return time.Now().Add(-time.Duration(slow.Load())) }
	l, _ := start(t, cfg)
	waitFor(t, "an epoch", func() bool { return l.Epoch() > 0 })
	for _, by := range []time.Duration{0, time.Hour} {
		slow.Store(int64(by))
		if problems := strings.Join(l.Status().Problems, "\n"); strings.Contains(problems, "clock and epochs disagree") != (by > 0) {
			t.Errorf("with a clock that is slow by %v the problems are %q", by, problems)
		}
	}
}
