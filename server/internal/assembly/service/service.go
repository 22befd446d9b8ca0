// Package service puts a whole node together from its settings: the state directory, the ports, the
// cluster's loop, the admin server, locks over HTTP, and the reloading of files. It leaves the process alone
// (signals, limits, the service manager), so that stiled and a test can both run it.
//
//   - service.go: the ports, and the start and the end of the whole
//   - statedir.go: opening the state directory
//   - start.go, table.go, quorumlog.go: opening the files that the node's mode needs, and refusing those of another mode
//   - version.go: the cluster versions that the settings allow
//   - runtime.go: joining package node with the loop of package clusterloop
//   - stopwarning.go: the warning of a node that stops with locks and without a successor
//   - http.go, reload.go, log.go: locks over HTTP, reloading files, and the node's log
package service

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/peers/clusterloop"
	"github.com/stile-lock/stile/server/internal/serving/admin"
	"github.com/stile-lock/stile/server/internal/serving/forward"
	"github.com/stile-lock/stile/server/internal/serving/httplocks"
	"github.com/stile-lock/stile/server/internal/serving/node"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
)

// Host is what a node gets from the program that runs it. Only Log is required.
type Host struct {
	Log             *slog.Logger
	DroppedLogLines func() uint64
	// Memory is how many bytes the process may use; 0: no limit is known.
	Memory int64
	// Opened is called with the state directory before any port is opened. Its error ends the start.
	Opened func(*fencing.Store) error
	// Listener takes the place of the port of --listen. The service closes it, also if it fails to start.
	Listener net.Listener
	// Clock and Dial are those of clusterloop.Config.
	Clock func() time.Duration
	Dial  func(ctx context.Context, addr string) (net.Conn, error)
}

// Service is a running node.
type Service struct {
	cfg       *config.Config
	log       *slog.Logger
	node      *node.Node
	loop      *clusterloop.Loop
	forwarder *forward.Server
	logStatus func() *raftlog.Status // nil outside quorum mode
	history   node.History
	http      *httplocks.Server // nil: there is none
	forward   net.Listener      // of --listen-forward; nil: there is none
	closers   []func()

	failed        chan error // has room for all senders
	reloads       chan struct{}
	failedReloads atomic.Pointer[[]admin.FailedReload] // nil: nothing was reloaded yet
}

// Start starts a node. One without peers serves when Start returns.
func Start(cfg *config.Config, host Host) (*Service, error) {
	s := &Service{cfg: cfg, log: host.Log, failed: make(chan error, 4), reloads: make(chan struct{}, 1)}
	if err := s.start(host); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func (s *Service) start(host Host) error {
	cfg, l := s.cfg, host.Listener
	if l != nil {
		s.atClose(func() { _ = host.Listener.Close() })
	}
	store, err := s.openStateDir()
	if err != nil {
		return err
	}
	s.atClose(func() { _ = store.Close() })
	if host.Opened != nil {
		if err := host.Opened(store); err != nil {
			return err
		}
	}
	// Open the ports first, so that a failure uses up no epoch.
	const freeAddress = "give another address of this machine"
	if l == nil {
		if l, err = s.listen("--listen", cfg.Listen, freeAddress); err != nil {
			return err
		}
	}
	var https *tls.Config
	if cfg.TLS != nil {
		https = cfg.TLS.Admin()
	}
	var adminPort, httpPort net.Listener
	started := func() {}
	if cfg.Admin != "" {
		if adminPort, err = s.listen("--admin", cfg.Admin, "give another address, or --admin=off for none"); err != nil {
			return err
		}
		started = admin.Starting(adminPort.(*net.TCPListener), https, cfg.ProxyProtocol)
	}
	if cfg.HTTP != "" {
		httpPort, err = s.listen("--http", cfg.HTTP, freeAddress)
	}
	if err == nil && cfg.ListenForward != "" {
		s.forward, err = s.listen("--listen-forward", cfg.ListenForward, freeAddress)
	}
	if err == nil {
		err = s.startRuntime(store, l.Addr(), host)
	}
	started()
	if err != nil {
		return err
	}

	running, cancel := context.WithCancel(context.Background())
	s.atClose(cancel)
	go func() { s.failed <- s.node.Serve(l) }()
	go func() {
		select {
		case err := <-s.loop.Failed():
			s.failed <- err
		case <-running.Done():
		}
	}()
	srv := admin.New(s.adminConfig(cmp.Or(cfg.Advertise, l.Addr().String()), host))
	if adminPort != nil {
		s.atClose(func() { _ = srv.Close() })
		go func() { s.failed <- srv.Serve(adminPort, https) }()
	}
	if httpPort != nil {
		s.http = s.serveHTTP(srv, httpPort)
	}
	if s.forward != nil {
		go s.forwarder.Serve(s.forward)
	}
	s.logStart(l, adminPort, httpPort)
	go s.watchFiles(running)
	if cfg.TLS != nil {
		go cfg.TLS.Watch(running, s.log)
	}
	return nil
}

func (s *Service) listen(flag, addr, advice string) (net.Listener, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		var failed *net.OpError
		if errors.As(err, &failed) {
			err = failed.Err // without the address, which the message has
		}
		if errors.Is(err, syscall.EADDRINUSE) {
			advice = "stop the program that uses the port, which may be another stiled, or " + advice
		}
		return nil, fmt.Errorf("can't listen on %s %s: %w; %s", flag, addr, err, advice)
	}
	s.atClose(func() { _ = l.Close() })
	return l, nil
}

func (s *Service) adminConfig(addr string, host Host) admin.Config {
	cfg, loop := s.cfg, s.loop
	ac := admin.Config{
		Node: s.node, Addr: addr, StateDir: cfg.StateDir, Started: time.Now(), Epoch: loop.Epoch, Cluster: loop.Status,
		History: &s.history, Secrets: cfg.AdminSecrets, ReadSecrets: cfg.ReadSecrets, Accounts: cfg.Accounts,
		ClientSecrets: cfg.Secrets, RequireSecret: cfg.AdminRequireSecret, Replication: cfg.Replication,
		Durability: cfg.Durability, Log: s.log, DroppedLogLines: host.DroppedLogLines,
		FailedReloads: s.lastReload, TokensUsedUp: loop.TokensUsedUp, Disk: s.logStatus, HandOff: loop.HandOff,
		ProxyProtocol: cfg.ProxyProtocol, Alive: loop.Alive, Responds: loop.Responds, Forwarder: s.forwarder,
		Unreachable: func() string {
			if loop.PeerConnected() { // something forwards to --listen
				return ""
			}
			return cfg.Unreachable
		},
	}
	if cfg.TLS != nil {
		ac.Certificates = cfg.TLS.Expiries
	}
	return ac
}

// Node is the part that serves clients.
func (s *Service) Node() *node.Node { return s.node }

// Status returns the state of the cluster as this node sees it.
func (s *Service) Status() contract.Status { return s.loop.Status() }

// Failed delivers the reason why the node can't go on.
func (s *Service) Failed() <-chan error { return s.failed }

// Check takes the lock of every shard of the lock table and runs a function in the
// cluster's loop: it hangs if one of them is stuck.
func (s *Service) Check() {
	s.node.Status()
	s.Status()
}

// Stuck reports whether the main loop has been in one call for so long that a stop can't count on it.
func (s *Service) Stuck() bool {
	return s.loop.BusyFor() > max(s.cfg.StopTimeout/2, time.Second)
}

// Stop hands off the node's role and answers its clients, within --stop-timeout. Close must follow.
func (s *Service) Stop() {
	ctx, cancel := context.WithTimeout(context.Background(), s.cfg.StopTimeout)
	defer cancel()
	if len(s.cfg.PeerList) > 1 {
		s.forwarder.AwaitRecovery(s.cfg.StopTimeout / 2)
	}
	s.closeForward() // first, so that the clients which the handoff sends away reach other nodes
	// Requests over HTTP come second: during the handoff they follow the role like any client.
	if err := errors.Join(s.shutdown(ctx), s.stopHTTP(ctx)); err != nil {
		s.log.Warn("connections closed at --stop-timeout before all replies were delivered",
			slog.Duration("stop_timeout", s.cfg.StopTimeout))
	}
}

// Kill ends all connections as the end of the process would. Close must follow.
func (s *Service) Kill() {
	s.closeForward()
	s.node.Cut()
	s.closeLoop()
	now, cancel := context.WithCancel(context.Background())
	cancel()
	_ = s.node.Shutdown(now) // it cuts the connections that were accepted meanwhile
	_ = s.stopHTTP(now)
}

func (s *Service) closeForward() {
	if s.forward != nil {
		_ = s.forward.Close()
	}
}

// Close gives up the ports and the files.
func (s *Service) Close() {
	for _, f := range slices.Backward(s.closers) {
		f()
	}
	s.closers = nil
}

func (s *Service) atClose(f func()) { s.closers = append(s.closers, f) }
