// Package testserver runs throwaway nodes in this process, and does to them what a test asks for. Go tests
// use it through package stiletest, all others through `stiled test-server`.
package testserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/internal/assembly/service"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/spelling"
	"github.com/stile-lock/stile/server/internal/serving/node"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
)

// patience limits every wait. The helpers in other languages allow 30 s for an answer.
const patience = 20 * time.Second

// Server is one node or a cluster. One goroutine at a time may use it.
type Server struct {
	network    Network
	log        io.Writer
	dir        string
	addrs      []string
	args       [][]string         // of each node
	nodes      []*service.Service // nil: it is down
	stores     []*fencing.Store   // of the nodes that run
	durability contract.Durability
	closed     bool
}

// New starts nodes with flags of stiled, and returns when they serve. The server closes the network.
func New(network Network, nodes int, flags []string, log io.Writer) (*Server, error) {
	s := &Server{network: network, log: log}
	err := s.configure(nodes, flags)
	if err == nil {
		err = s.Restart()
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func (s *Server) configure(nodes int, flags []string) (err error) {
	if nodes < 1 || nodes > fencing.MaxNodes {
		return fmt.Errorf("a test server can't have %d nodes: want 1 to %d", nodes, fencing.MaxNodes)
	}
	if s.dir, err = os.MkdirTemp("", "stile-test-"); err != nil {
		return fmt.Errorf("no directory for the test server: %w", err)
	}
	s.nodes = make([]*service.Service, nodes)
	s.stores = make([]*fencing.Store, nodes)
	s.addrs = make([]string, nodes)
	for i := range s.addrs {
		if s.addrs[i], err = s.network.Reserve(); err != nil {
			return err
		}
	}
	// The flags override those below in any spelling.
	flags, err = spelling.Flags(flags, []string{"admin", "log-level", "listen", "state-dir", "peers", "replication", "failback-delay"})
	if err != nil {
		return err
	}
	_, inMemory := s.network.(*Memory)
	peers := strings.Join(s.addrs, ",")
	for i, addr := range s.addrs {
		dir := filepath.Join(s.dir, strconv.Itoa(i))
		args := []string{"--admin=off", "--log-level=error", "--listen=" + addr, "--state-dir=" + dir}
		if nodes > 1 {
			// A failover loses no lock, and the role moves only when the test says so.
			args = append(args, "--peers="+peers, "--replication=sync", "--failback-delay=manual")
		}
		args = append(args, flags...)
		cfg, err := config.ParseFlags(args, io.Discard)
		isCommand := err == nil && (cfg.Check != "" || cfg.DiscardLog || cfg.ForceNewCluster)
		switch {
		case errors.Is(err, config.ErrHelp) || isCommand:
			return fmt.Errorf("the flags %q start no node: give only settings", flags)
		case err != nil:
			return err
		case len(cfg.Peers) > min(nodes-1, 1):
			return errors.New("a test server sets --peers itself: give it the number of nodes instead")
		case nodes > 1 && (cfg.Listen != addr || filepath.Base(filepath.Dir(cfg.StateDir)) != filepath.Base(s.dir)):
			return errors.New("a test cluster sets --listen and --state-dir itself: leave them out")
		case inMemory && (cfg.Listen != addr || cfg.Admin != "" || cfg.HTTP != "" || cfg.ListenForward != ""):
			return errors.New("on virtual time a test server has no ports: leave out --listen, --listen-forward, --admin and --http")
		}
		s.addrs[i] = cfg.Listen
		s.args = append(s.args, args)
		cfg.ForgetLocks()
		s.durability = cfg.Durability
	}
	return nil
}

// Addrs returns the addresses of the nodes. They stay the same.
func (s *Server) Addrs() []string { return slices.Clone(s.addrs) }

// launch starts these nodes. All listen before the first one dials the others.
func (s *Server) launch(which ...int) error {
	if s.closed {
		return errors.New("the test server is closed")
	}
	hosts := make([]service.Host, 0, len(which))
	defer func() {
		for _, unused := range hosts {
			_ = unused.Listener.Close()
		}
	}()
	for _, i := range which {
		l, err := s.network.Listen(s.addrs[i])
		if err != nil {
			return fmt.Errorf("node %d can't listen: %w", i, err)
		}
		s.addrs[i] = l.Addr().String() // a port 0 of the flags is known now
		began := time.Now()
		hosts = append(hosts, service.Host{
			Listener: l, Dial: s.network.Dial,
			Clock: func() time.Duration { return time.Since(began) + time.Hour },
			Opened: func(store *fencing.Store) error {
				s.stores[i] = store
				return nil
			},
		})
	}
	for _, i := range which {
		cfg, err := config.ParseFlags(s.args[i], io.Discard) // again, as files may have changed
		if err != nil {
			return err
		}
		cfg.Durability = s.durability
		host := hosts[0]
		hosts = hosts[1:]
		if host.Log = service.Logger(cfg, s.log); len(s.nodes) > 1 {
			host.Log = host.Log.With(slog.Int("node", i))
		}
		if s.nodes[i], err = service.Start(cfg, host); err != nil {
			return err
		}
	}
	return nil
}

// settle returns the active node when it serves, and all other running nodes have its locks.
func (s *Server) settle() (active int, err error) {
	running := s.running()
	if running < s.needed() {
		return 0, fmt.Errorf("no node is active: %d of %d run, and it takes %d; start one", running, len(s.nodes), s.needed())
	}
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		active = -1
		var behind []string
		for i, n := range s.nodes {
			if n == nil {
				continue
			}
			select {
			case err := <-n.Failed():
				s.end(i, (*service.Service).Kill)
				return 0, fmt.Errorf("node %d can't go on: %w", i, err)
			default:
			}
			status := n.Status()
			serves, redirect := n.Node().Serving()
			switch {
			case serves && active < 0 && (!s.durability.IsSync() || len(status.InSync) == running-1):
				active = i
			case status.Role == contract.Active.String() || redirect == "" || !status.Complete:
				behind = append(behind, fmt.Sprintf("node %d is %s (%s)", i, status.Role, status.Reason))
			}
		}
		if active >= 0 && behind == nil {
			return active, nil
		}
		if time.Since(began) > patience {
			return 0, fmt.Errorf("the nodes are not ready after %v: %s; --log-level=info tells more", patience, strings.Join(behind, ", "))
		}
	}
}

// needed is how many nodes must run for one to serve.
func (s *Server) needed() int {
	if s.durability == contract.Quorum {
		return len(s.nodes)/2 + 1
	}
	return 1
}

func (s *Server) running() (count int) {
	for _, n := range s.nodes {
		if n != nil {
			count++
		}
	}
	return count
}

// Active returns the number of the active node, and waits for one if need be.
func (s *Server) Active() (int, error) { return s.settle() }

// Held reports whether anybody holds the key.
func (s *Server) Held(key string) (bool, error) {
	active, err := s.settle()
	if err != nil {
		return false, err
	}
	_, held := s.nodes[active].Node().Key([]byte(key), 0)
	return held, nil
}

// Break ends the grants of all who hold the key now.
func (s *Server) Break(key string) error {
	active, err := s.settle()
	if err != nil {
		return err
	}
	n := s.nodes[active].Node()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	broken := false
	if k, held := n.Key([]byte(key), math.MaxUint16); held {
		for _, g := range append(k.Others, k.Grant) {
			_, err := n.Break(ctx, k.Key, g.Token, "")
			if err != nil && !errors.Is(err, node.ErrNotHeld) && !errors.Is(err, node.ErrOtherToken) {
				return fmt.Errorf("can't break %q: %w", key, err)
			}
			broken = broken || err == nil
		}
	}
	if !broken {
		return fmt.Errorf("can't break %q: nobody holds it", key)
	}
	return nil
}

// Restart kills the nodes that run, and starts all.
func (s *Server) Restart() error {
	s.killAll()
	all := make([]int, len(s.nodes))
	for i := range all {
		all[i] = i
	}
	if err := s.launch(all...); err != nil {
		return err
	}
	_, err := s.settle()
	return err
}

// Failover kills the active node, and returns the next one.
func (s *Server) Failover() (int, error) {
	if s.running() <= s.needed() {
		return 0, fmt.Errorf("no node could take over: %d of %d run, and a failover takes %d; ask for three nodes, and start those that are down",
			s.running(), len(s.nodes), s.needed()+1)
	}
	active, err := s.settle()
	if err != nil {
		return 0, err
	}
	s.end(active, (*service.Service).Kill)
	return s.settle()
}

// Kill ends a node as kill -9 does.
func (s *Server) Kill(i int) error { return s.endRunning(i, (*service.Service).Kill) }

// Stop ends a node as SIGTERM does.
func (s *Server) Stop(i int) error { return s.endRunning(i, (*service.Service).Stop) }

// Start starts a node again. If enough nodes run, it waits until this one has caught up.
func (s *Server) Start(i int) error {
	if err := s.check(i); err != nil {
		return err
	}
	if s.nodes[i] != nil {
		return fmt.Errorf("node %d runs already: kill or stop it first", i)
	}
	if err := s.launch(i); err != nil || s.running() < s.needed() {
		return err
	}
	_, err := s.settle()
	return err
}

// Close kills the nodes, and removes their files.
func (s *Server) Close() {
	if s.closed {
		return
	}
	s.closed = true
	s.killAll()
	s.network.Close()
	_ = os.RemoveAll(s.dir)
}

func (s *Server) check(i int) error {
	if i < 0 || i >= len(s.nodes) {
		return fmt.Errorf("there is no node %d: want 0 to %d", i, len(s.nodes)-1)
	}
	return nil
}

func (s *Server) endRunning(i int, how func(*service.Service)) error {
	if err := s.check(i); err != nil {
		return err
	}
	if s.nodes[i] == nil {
		return fmt.Errorf("node %d is down already", i)
	}
	s.end(i, how)
	return nil
}

func (s *Server) end(i int, how func(*service.Service)) {
	how(s.nodes[i])
	s.stores[i].Retire()
	s.nodes[i].Close()
	s.nodes[i] = nil
}

// killAll kills the standbys first, so that none takes over meanwhile.
func (s *Server) killAll() {
	for _, last := range []bool{false, true} {
		for i, n := range s.nodes {
			if n != nil && (last || n.Status().Role != contract.Active.String()) {
				s.end(i, (*service.Service).Kill)
			}
		}
	}
}
