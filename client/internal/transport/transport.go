// Package transport opens and resets the client's connections, for the driver and for the lifelines.
package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/stile-lock/stile/client/internal/machine"
)

// prepareLimit is how long the credentials may take, and how long the lookup of a name (SPEC.md 13.2).
const prepareLimit = 30 * time.Second

// DialFunc is like [net.Dialer.DialContext].
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// Planner makes the plan for each attempt to connect.
type Planner struct {
	Credentials func(ctx context.Context) (secret string, cfg *tls.Config, err error)
	// LookUp is nil if the dial takes names.
	LookUp func(ctx context.Context, host string) ([]string, error)
	// Rule is nil if the secret may cross a network in clear text.
	Rule *PlaintextRule

	mu     sync.Mutex
	asking *credentials // nil unless an attempt is asking
}

// credentials is one call of [Planner.Credentials], which the attempts at the same time share.
type credentials struct {
	secret       string
	tls          *tls.Config
	err          error
	wasCancelled bool
	known        chan struct{} // is closed when the other fields are set
}

// Plan asks for the credentials, and looks the address up. The certificate has to be valid for the host of the
// address. The user's ServerName stands only for addresses that the user has given.
func (p *Planner) Plan(ctx context.Context, address machine.Address, isListed bool) (*machine.Plan, error) {
	found := p.ask(ctx)
	for found.wasCancelled && ctx.Err() == nil {
		found = p.ask(ctx)
	}
	if found.err != nil {
		return nil, found.err
	}
	targets, err := p.targets(ctx, address)
	if err != nil {
		return nil, err
	}
	plan := &machine.Plan{Targets: targets, Secret: found.secret}
	if found.tls != nil {
		cfg := found.tls.Clone()
		if cfg.ServerName == "" || !isListed {
			cfg.ServerName = address.Host
		}
		plan.TLS = cfg
	}
	isExposed := plan.TLS == nil && plan.SecretFor(isListed, false) != ""
	switch {
	case !isExposed || p.Rule == nil:
	case p.LookUp != nil:
		plan.Targets, err = p.Rule.allowed(address, targets)
	case !address.IsLocal():
		// Only the connection tells whether the user's Dialer brings TLS.
		plan.Refuse = func() error { return p.Rule.refuse(address) }
	}
	return plan, err
}

func (p *Planner) ask(ctx context.Context) *credentials {
	p.mu.Lock()
	c := p.asking
	if c != nil {
		p.mu.Unlock()
		<-c.known
		return c
	}
	c = &credentials{known: make(chan struct{})}
	p.asking = c
	p.mu.Unlock()

	limited, cancel := context.WithTimeout(ctx, prepareLimit)
	defer cancel()
	c.secret, c.tls, c.err = p.Credentials(limited)
	c.wasCancelled = c.err != nil && ctx.Err() != nil
	p.mu.Lock()
	defer p.mu.Unlock()
	p.asking = nil
	close(c.known)
	return c
}

func (p *Planner) targets(ctx context.Context, address machine.Address) ([]string, error) {
	if !address.IsName() || p.LookUp == nil {
		return []string{address.Text}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, prepareLimit)
	defer cancel()
	ips, err := p.LookUp(ctx, address.Host)
	if err != nil {
		return nil, err
	}
	if len(ips) == 0 {
		return nil, errors.New("the name has no IP address")
	}
	var targets []string
	for _, ip := range ips {
		targets = append(targets, net.JoinHostPort(ip, address.Port))
	}
	return targets, nil
}

// Dial connects to one target of a plan, with the handshake of TLS if the plan has that.
func Dial(ctx context.Context, dial DialFunc, plan *machine.Plan, target string) (net.Conn, error) {
	nc, err := dial(ctx, "tcp", target)
	if err != nil {
		return nil, err
	}
	if plan.Refuse != nil && !IsSecure(nc) {
		Reset(nc)
		return nil, plan.Refuse()
	}
	if plan.TLS == nil {
		return nc, nil
	}
	secure := tls.Client(nc, plan.TLS.(*tls.Config))
	err = secure.HandshakeContext(ctx)
	if err != nil {
		Reset(nc)
		return nil, fmt.Errorf("TLS: %w", err)
	}
	return secure, nil
}

// IsSecure reports whether nc has TLS, which a user's Dialer may have brought too.
func IsSecure(nc net.Conn) bool {
	_, isTLS := nc.(*tls.Conn)
	return isTLS
}

// Carrier returns the connection under TLS, or nc itself.
func Carrier(nc net.Conn) net.Conn {
	secure, isTLS := nc.(*tls.Conn)
	if isTLS {
		return secure.NetConn()
	}
	return nc
}

// Lingerer is a connection that can be reset.
type Lingerer interface{ SetLinger(seconds int) error }

// Reset closes nc, and discards what it has not sent (SPEC.md 11.3). TLS says no farewell, which could block.
func Reset(nc net.Conn) {
	nc = Carrier(nc)
	socket, canReset := nc.(Lingerer)
	if canReset {
		_ = socket.SetLinger(0) // it fails only for a socket that is broken already
	}
	_ = nc.Close()
}
