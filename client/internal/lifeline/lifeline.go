package lifeline

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/stile-lock/stile/client/internal/machine"
	"github.com/stile-lock/stile/client/internal/transport"
)

// The pauses before a lifeline is dialled again.
const (
	firstPause   = 250 * time.Millisecond
	maxPause     = 3 * time.Second // the pause doubles up to this (SPEC.md 13.29)
	refusedPause = time.Minute
)

var (
	errRefused  = errors.New("the lifeline is refused")
	errIndirect = errors.New("a proxy or NAT is in between")
)

// lifeline is the lifeline to one address. The goroutine of run keeps its socket from the garbage collector, which
// would close it in order.
type lifeline struct {
	set      *Set
	address  machine.Address
	isListed bool
	ctx      context.Context // ends when the lifeline is given up
	cancel   context.CancelFunc
	verify   chan struct{} // asks to dial or to ping now
	owes     chan struct{} // tells of a new untie

	// Set.mu guards these.
	goodTarget string
	nc         net.Conn // nil while it is down
}

func newLifeline(s *Set, address machine.Address, isListed bool) *lifeline {
	l := &lifeline{set: s, address: address, isListed: isListed, verify: make(chan struct{}, 1), owes: make(chan struct{}, 1)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// reset ends the connection. The caller holds Set.mu, so that setLinger can't come in between.
func (l *lifeline) reset() {
	if l.nc != nil {
		transport.Reset(l.nc)
		l.nc = nil
	}
}

// setLinger has the end of the process reset the connection while an untie is owed, and close it in order otherwise.
// The caller holds Set.mu.
func (l *lifeline) setLinger() {
	if l.nc == nil {
		return
	}
	linger := -1
	if len(l.set.owed) > 0 {
		linger = 0
	}
	err := transport.Carrier(l.nc).(transport.Lingerer).SetLinger(linger)
	if err != nil {
		l.reset() // the socket is broken already
	}
}

func (l *lifeline) run() {
	s := l.set
	addr := l.address.Text
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		wasAccepted, err := l.attempt()
		if l.ctx.Err() != nil {
			return
		}
		s.settings.Log.Debug("stile: no lifeline", "addr", addr, "reason", err)
		switch {
		case wasAccepted:
			pause = firstPause
		case errors.Is(err, errRefused):
			pause = refusedPause
			s.warning.Do(func() { s.settings.Log.Warn(NoLifeline, "reason", fmt.Errorf("%s: %w", addr, err)) })
		}
		if errors.Is(err, errIndirect) {
			// Behind a proxy that keeps the IP address, enough tries would find a port that matches.
			s.mu.Lock()
			s.indirect[addr] = true
			s.mu.Unlock()
			return
		}
		select {
		case <-time.After(pause):
		case <-l.verify:
		case <-l.ctx.Done():
			return
		}
	}
}

// attempt connects to each IP address until one decides, and returns when that connection has ended.
func (l *lifeline) attempt() (wasAccepted bool, err error) {
	s := l.set
	plan, err := s.settings.Planner.Plan(l.ctx, l.address, l.isListed)
	if err != nil {
		return false, err
	}
	s.mu.Lock()
	machine.PreferTarget(plan.Targets, l.goodTarget)
	s.mu.Unlock()
	for i, target := range plan.Targets {
		limit := s.settings.ConnectTimeout
		if i == len(plan.Targets)-1 {
			limit = max(limit, machine.BackgroundConnectTimeout)
		}
		wasAccepted, err = l.probeAndHold(plan, target, limit)
		if wasAccepted || errors.Is(err, errRefused) {
			break
		}
	}
	return wasAccepted, err
}

// probeAndHold opens a probe and then the lifeline, because one port can match by chance. No nonce has the probe's
// tie, so the probe's end frees nothing, whatever a proxy makes of it.
func (l *lifeline) probeAndHold(plan *machine.Plan, target string, limit time.Duration) (wasAccepted bool, err error) {
	settings := &l.set.settings
	defer l.disconnect()
	_, err = l.connect(plan, target, settings.NewTie(), limit)
	if err != nil {
		return false, err
	}
	l.disconnect()
	n, err := l.connect(plan, target, settings.Tie, limit)
	if err != nil {
		return false, err
	}
	settings.Log.Debug("stile: lifeline accepted", "addr", l.address.Text)
	return true, n.maintain()
}

// connect returns a connection whose X was accepted. The caller calls disconnect, also after an error.
func (l *lifeline) connect(plan *machine.Plan, target string, tie []byte, limit time.Duration) (*conn, error) {
	s := l.set
	deadline := time.Now().Add(limit)
	ctx, cancel := context.WithDeadline(l.ctx, deadline)
	// A dial that is cancelled may close in order. That proves nothing, because no X was sent.
	nc, err := transport.Dial(ctx, s.settings.Dial, plan, target)
	cancel()
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	l.nc = nc
	l.setLinger()
	s.mu.Unlock()
	if l.ctx.Err() != nil {
		return nil, l.ctx.Err()
	}
	n := &conn{line: l, nc: nc}
	return n, n.greet(plan.SecretFor(l.isListed, transport.IsSecure(nc)), tie, deadline)
}

func (l *lifeline) disconnect() {
	l.set.mu.Lock()
	defer l.set.mu.Unlock()
	l.reset()
}
