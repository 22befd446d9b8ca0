// Package lifeline keeps one idle connection to each address, whose orderly close tells the server that this process
// has ended (SPEC.md 4.10 and 13.29).
//
// The server then frees the client's locks. So while the process lives, nothing here may close a lifeline in
// order: a reset is its only end.
//
//   - set.go: the lifelines of a client, and the unties that it owes
//   - lifeline.go: one address, its probe, and when it is dialled again
//   - conn.go: the protocol on one connection
package lifeline

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/stile-lock/stile/client/internal/logqueue"
	"github.com/stile-lock/stile/client/internal/machine"
	"github.com/stile-lock/stile/client/internal/transport"
	"github.com/stile-lock/stile/protocol"
)

// MaxUnties limits the unties that a client owes.
const MaxUnties = 10_000

// NoLifeline is the warning that the option has no effect.
const NoLifeline = "stile: FreeAfterExit has no lifeline, so the lease decides after a crash"

// Settings are fixed for the life of a Set.
type Settings struct {
	Name           string
	Tie            []byte // the prefix of the client's nonces
	NewTie         func() []byte
	Delay          time.Duration
	ConnectTimeout time.Duration
	Planner        *transport.Planner
	Dial           transport.DialFunc
	Log            *logqueue.Queue
	NewServerError func(*protocol.Answer) error
}

// DialBound binds the socket before it connects, so that a proxy on this machine can't get the same port.
func DialBound(ctx context.Context, network, addr string) (net.Conn, error) {
	d := net.Dialer{LocalAddr: &net.TCPAddr{}}
	return d.DialContext(ctx, network, addr)
}

type grantID struct {
	key   string
	token uint64
}

// Set has the lifelines of one client.
type Set struct {
	settings   Settings
	goroutines sync.WaitGroup
	warning    sync.Once
	stopped    chan struct{} // is closed when the set and all its goroutines have ended

	mu  sync.Mutex
	all map[string]*lifeline // by address
	// owed has the grants that must outlive the process, and that no server has untied yet. While it has any, the
	// end of the process resets the lifelines, and so proves nothing.
	owed     map[grantID]struct{}
	indirect map[string]bool // the addresses that were seen to be behind a proxy
	hasEnded bool
}

// New dials a lifeline to each address.
func New(settings Settings, addresses []machine.Address) *Set {
	s := &Set{
		settings: settings,
		stopped:  make(chan struct{}),
		all:      map[string]*lifeline{},
		owed:     map[grantID]struct{}{},
		indirect: map[string]bool{},
	}
	for _, address := range addresses {
		s.Handle(machine.Reached{Address: address, IsListed: true})
	}
	return s
}

// Handle does an effect of the machine. The sockets are set or reset when it returns, because the process may exit next.
func (s *Set) Handle(effect machine.Effect) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hasEnded {
		return
	}
	switch e := effect.(type) {
	case machine.Reached:
		s.reached(e)
	case machine.Retired:
		s.drop(e.Address.Text)
	case machine.Untie:
		s.owe(grantID{e.Key, e.Token})
	case machine.EndLifelines:
		s.end()
	}
}

// Stopped returns a channel that is closed when all goroutines have ended. It is nil while the lifelines are needed.
func (s *Set) Stopped() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.hasEnded {
		return nil
	}
	return s.stopped
}

func (s *Set) reached(e machine.Reached) {
	if s.indirect[e.Address.Text] {
		return
	}
	l := s.all[e.Address.Text]
	if l == nil {
		l = newLifeline(s, e.Address, e.IsListed)
		s.all[e.Address.Text] = l
		s.goroutines.Go(l.run)
	} else if e.IsBack {
		signal(l.verify)
	}
	l.goodTarget = e.Target
}

func (s *Set) drop(addr string) {
	l := s.all[addr]
	if l != nil {
		delete(s.all, addr)
		l.cancel()
		l.reset()
	}
}

func (s *Set) end() {
	s.hasEnded = true
	clear(s.owed)
	for addr := range s.all {
		s.drop(addr)
	}
	go func() {
		s.goroutines.Wait()
		close(s.stopped)
	}()
}

func (s *Set) owe(id grantID) {
	s.owed[id] = struct{}{}
	if len(s.owed) > MaxUnties {
		s.end()
		s.settings.Log.Warn("stile: FreeAfterExit is given up, so the lease decides after a crash",
			"reason", "no server has confirmed 10,000 detached locks")
	}
	for _, l := range s.all {
		l.setLinger()
		signal(l.owes)
	}
}

// untied takes note that the end of the process can't free a grant any more.
func (s *Set) untied(id grantID) {
	delete(s.owed, id)
	if len(s.owed) > 0 {
		return
	}
	for _, l := range s.all {
		l.setLinger()
	}
}

// signal is for a channel with room for one value.
func signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
