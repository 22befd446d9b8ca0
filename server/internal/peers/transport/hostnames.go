package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"
)

// lookupTimeout is how long the lookup of a peer's host name may take. A resolver asks the next name
// server only after 5 s.
const lookupTimeout = 15 * time.Second

// name is what is known about the host name in a peer's address. Mesh.mu guards it.
type name struct {
	lookup *lookup // the latest lookup that has ended; nil: none has
	next   *lookup // the lookup that is under way; nil: none is
	last   netip.Addr
}

// lookup is one question to the resolver. Its other fields are set when done is closed.
type lookup struct {
	done  chan struct{}
	ips   []netip.Addr
	err   error
	ended time.Time
}

// route is where a dial goes.
type route struct {
	addrs []string // to try in this order
	// lookupErr is why the name was not resolved, if addrs is only the peer's last address. Another process
	// may have that address by now.
	lookupErr error
}

// findRoute resolves a peer's address. A lookup outlasts the dial that began it, so that a slow resolver
// still serves the next dial. Meanwhile, and after a failure, the route is the peer's last address.
func (m *Mesh) findRoute(ctx context.Context, addr string) (route, error) {
	host, port, err := net.SplitHostPort(addr)
	_, notIP := netip.ParseAddr(host)
	if err != nil || notIP == nil || m.cfg.Dial != nil {
		return route{addrs: []string{addr}}, nil
	}
	running, patience := m.beginLookup(addr, host)
	select {
	case <-running.done:
	case <-time.After(patience):
	case <-ctx.Done():
		return route{}, ctx.Err()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.names[addr]
	var r route
	ips, err := n.answer(host)
	if err != nil && !n.last.IsValid() {
		return route{}, err
	}
	if err != nil {
		ips, r.lookupErr = []netip.Addr{n.last}, err
	}
	for _, ip := range m.inOrder(ips, n.last) {
		r.addrs = append(r.addrs, net.JoinHostPort(ip.String(), port))
	}
	return r, nil
}

// beginLookup begins a lookup, unless one is under way. It returns that lookup, and how long a dial is to
// wait for it: only a moment if the dial has another address to try.
func (m *Mesh) beginLookup(addr, host string) (running *lookup, patience time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.names[addr]
	if n == nil {
		n = &name{last: m.cfg.LastAddresses[addr]}
		m.names[addr] = n
	}
	if n.next == nil {
		l := &lookup{done: make(chan struct{})}
		n.next = l
		m.all.Go(func() { m.runLookup(n, l, host) })
	}
	_, err := n.answer(host)
	if err != nil && !n.last.IsValid() {
		return n.next, m.cfg.HandshakeTimeout
	}
	return n.next, m.cfg.HandshakeTimeout / attempts
}

func (m *Mesh) runLookup(n *name, l *lookup, host string) {
	ctx, cancel := context.WithTimeout(m.life, lookupTimeout)
	defer cancel()
	l.ips, l.err = m.lookUp(ctx, "ip", host)
	l.ended = time.Now()
	m.mu.Lock()
	n.lookup, n.next = l, nil
	m.mu.Unlock()
	close(l.done)
}

// answer is the result of the latest lookup, unless that is older than the next one can be.
func (n *name) answer(host string) ([]netip.Addr, error) {
	l := n.lookup
	if l == nil || time.Since(l.ended) > lookupTimeout {
		return nil, fmt.Errorf("lookup %s: the name server has not answered yet", host)
	}
	return l.ips, l.err
}

// inOrder returns the addresses to try. The one that worked last comes first. A node that listens on a
// loopback address dials only a loopback address of the same family, if the name has one.
func (m *Mesh) inOrder(ips []netip.Addr, last netip.Addr) (ordered []netip.Addr) {
	local := m.cfg.LocalIP.Unmap()
	for _, ip := range ips {
		ip = ip.Unmap()
		switch {
		case local.IsValid() && ip.IsLoopback() && ip.Is4() == local.Is4():
			return []netip.Addr{ip}
		case ip == last:
			ordered = slices.Insert(ordered, 0, ip)
		default:
			ordered = append(ordered, ip)
		}
	}
	return ordered
}

// dialRoute tries one address after the other, each with its share of the time. The error is that of
// the first address, unless another one did not answer in time: then the peer may still run.
func (m *Mesh) dialRoute(ctx context.Context, r route) (nc net.Conn, reached string, err error) {
	deadline, _ := ctx.Deadline()
	var failure error
	for i, addr := range r.addrs {
		share, cancel := context.WithTimeout(ctx, time.Until(deadline)/time.Duration(len(r.addrs)-i))
		nc, err = staggeredDial(share, m.cfg.HandshakeTimeout/attempts, func(ctx context.Context) (net.Conn, error) { return m.dial(ctx, addr) })
		cancel()
		if err == nil {
			return nc, addr, nil
		}
		if failure == nil || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) {
			failure = err
		}
	}
	return nil, "", failure
}

// noteAddress remembers where a peer with a host name has completed a handshake.
func (m *Mesh) noteAddress(addr, reached string) {
	at, err := netip.ParseAddrPort(reached)
	m.mu.Lock()
	n := m.names[addr]
	changed := err == nil && n != nil && n.last != at.Addr()
	if changed {
		n.last = at.Addr()
	}
	m.mu.Unlock()
	if changed && m.cfg.Reached != nil {
		m.cfg.Reached(addr, at.Addr())
	}
}

// linkedAddress returns the IP address and port of a peer that this node is connected to, so that further
// connections need no name server. For any other address it returns addr.
func (m *Mesh) linkedAddress(addr string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.names[addr]
	if n == nil || !n.last.IsValid() {
		return addr
	}
	for peer, o := range m.outs {
		if o.addr == addr && m.up[peer].Load() == o {
			_, port, _ := net.SplitHostPort(addr)
			return net.JoinHostPort(n.last.String(), port)
		}
	}
	return addr
}
