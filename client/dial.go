package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"
)

// try connects to each IP address of the endpoint until one serves, and reads until that
// connection ends. The credentials and the lookup have limits of their own (SPEC.md 13.2).
func (s *endpoint) try() {
	c := s.c
	creds := c.asking.get(c.dialCtx, c)
	var targets []string
	err := creds.err
	if err == nil {
		targets, err = s.lookUp(c.dialCtx)
	}
	for i, target := range targets {
		failure := s.connect(target, creds, i == len(targets)-1)
		switch {
		case failure == nil:
			return
		case len(targets) == 1:
			err = failure
		case i == 0:
			err = fmt.Errorf("at %s: %w", target, failure)
		default:
			err = fmt.Errorf("%w, at %s: %w", err, target, failure)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.tryFailed(err, time.Now())
}

// lookUp returns what to dial, beginning with what worked last.
func (s *endpoint) lookUp(ctx context.Context) ([]string, error) {
	c := s.c
	if s.addr.ip.IsValid() || c.cfg.lookUp == nil {
		return []string{s.addr.text}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupLimit)
	defer cancel()
	ips, err := c.cfg.lookUp(ctx, s.addr.host)
	if err != nil {
		return nil, err
	}
	var targets []string
	for _, ip := range ips {
		targets = append(targets, net.JoinHostPort(ip, s.addr.port))
	}
	if targets == nil {
		return nil, errors.New("the name has no IP address")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.Index(targets, s.home.goodIP); i > 0 {
		targets[0], targets[i] = targets[i], targets[0]
	}
	return targets, nil
}

// connect dials target and reads until the connection ends. It returns nil if the hello was
// answered in time.
func (s *endpoint) connect(target string, creds *credentials, last bool) error {
	c := s.c
	ctx, cancel := context.WithCancel(c.dialCtx)
	defer cancel()
	c.mu.Lock()
	limit := c.cfg.connectTimeout
	if last && !s.urgent {
		limit = max(limit, beatEvery)
	}
	s.tryEnds, s.tryStop = time.Now().Add(limit), cancel
	s.tryTimer = time.AfterFunc(limit, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if ctx.Err() == nil && s.conn != nil {
			s.conn.fail(errors.New("connected, but no answer to the hello in time"))
		}
		cancel()
	})
	c.mu.Unlock()

	nc, err := s.dial(ctx, c.cfg.dial, target, creds.tls)
	c.mu.Lock()
	defer c.mu.Unlock()
	defer s.stopTimers()
	if ctx.Err() != nil {
		if err == nil {
			reset(nc)
		}
		return errors.New("no connection in time")
	}
	if err != nil {
		return err
	}
	n := s.start(nc, creds.secret, time.Now())
	n.target = target
	c.mu.Unlock()
	n.read()
	c.mu.Lock()
	if n.wasLive {
		return nil
	}
	return s.lastErr
}

func (s *endpoint) dial(ctx context.Context, dial dialFunc, target string, cfg *tls.Config) (net.Conn, error) {
	nc, err := dial(ctx, "tcp", target)
	if err != nil || cfg == nil {
		return nc, err
	}
	t := cfg.Clone()
	if t.ServerName == "" || !s.listed {
		t.ServerName = s.addr.host
	}
	conn := tls.Client(nc, t)
	if err := conn.HandshakeContext(ctx); err != nil {
		reset(nc)
		return nil, fmt.Errorf("TLS: %w", err)
	}
	return conn, nil
}

// credentials are the secret and the TLS settings for a new connection.
type credentials struct {
	secret string
	tls    *tls.Config
	err    error
	known  chan struct{} // closed when the others are set
}

// sharedCredentials lets the dials that need credentials at the same time ask once.
type sharedCredentials struct {
	mu   sync.Mutex
	next *credentials // nil unless a dial is asking
}

func (s *sharedCredentials) get(ctx context.Context, c *Client) *credentials {
	s.mu.Lock()
	if x := s.next; x != nil {
		s.mu.Unlock()
		<-x.known
		return x
	}
	x := &credentials{known: make(chan struct{})}
	s.next = x
	s.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, lookupLimit)
	defer cancel()
	x.secret, x.tls, x.err = c.cfg.current(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next = nil
	close(x.known)
	return x
}
