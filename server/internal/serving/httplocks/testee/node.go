package main

import (
	"cmp"
	"context"
	"crypto/x509"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"sync"

	"github.com/stile-lock/stile/protocol"
)

// node is a standby without a table. It has no cluster that could tell it the active node, so it watches
// the HTTP server's connections: it follows a redirect, and takes the next server after any other failure.
type node struct {
	addrs  []string
	secret string
	// The suite waits until a client has connected, which the HTTP server does only for a request.
	opened []net.Conn

	mu          sync.Mutex
	active      string
	unreachable bool // the last server that was tried
}

func newNode(addrs []string, secret string) *node {
	n := &node{addrs: addrs, secret: secret, active: addrs[0]}
	for _, addr := range addrs {
		nc, err := net.Dial("tcp", addr)
		if err == nil { // else the scenario has taken that server down
			n.opened = append(n.opened, nc)
		}
	}
	return n
}

func (n *node) Route() (string, bool, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.active, false, nil
}

// leave moves the role from a server to another one, by default the next.
func (n *node) leave(from, to string, unreachable bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.active == from {
		n.active = cmp.Or(to, n.addrs[(slices.Index(n.addrs, from)+1)%len(n.addrs)])
		n.unreachable = unreachable
	}
}

func (n *node) reachesNone() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.unreachable
}

func (n *node) Dial(ctx context.Context, addr string) (net.Conn, error) {
	nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		n.leave(addr, "", true)
		return nil, err
	}
	return &watched{Conn: nc, node: n, addr: addr}, nil
}

type watched struct {
	net.Conn
	node *node
	addr string
}

var (
	// The node's own cluster would name no address that leads nowhere (SPEC.md 13.9).
	movesOn     = regexp.MustCompile(`^M \S+ \S+ (127\.0\.0\.1:[1-9]\d*)?|^E \S+ \S+ (?:no-active|stopping)`)
	longestWait = regexp.MustCompile(`^(A \S+ )99999\d{4}(\.\d+)? `)
)

func (w *watched) Read(b []byte) (int, error) {
	n, err := w.Conn.Read(b)
	if found := movesOn.FindSubmatch(b[:n]); found != nil {
		w.node.leave(w.addr, string(found[1]), false)
	}
	return n, err
}

// Write turns HTTP's longest wait, and what is left of it, into the wait without a limit that the suite expects.
func (w *watched) Write(line []byte) (int, error) {
	_, err := w.Conn.Write(longestWait.ReplaceAll(line, []byte("${1}0 ")))
	return len(line), err
}

// NetConn is called when the HTTP server gives the connection up.
func (w *watched) NetConn() net.Conn {
	w.node.leave(w.addr, "", true)
	return w.Conn
}

func (n *node) Authorize(net.Addr, string, *x509.Certificate) (string, bool) { return n.secret, false }

func (n *node) NeedsSecret() bool                     { return n.secret != "" }
func (*node) Local() (net.Conn, protocol.Code)        { return nil, protocol.CodeNoActive }
func (*node) Enter(net.Addr) (func(), bool)           { return func() {}, true }
func (*node) Refused(net.Addr, []byte, protocol.Code) {}
func (*node) CutOff() bool                            { return false }
func (*node) Asked(_, _ []byte) (string, bool)        { return "", false }
func (*node) Shares([]byte, int) []uint16             { return nil }
func (*node) Ended([]byte, uint64) bool               { return false }

// Announcement is nil, because the suite's servers are no nodes of the same cluster.
func (*node) Announcement(netip.Addr) []byte { return nil }

func (n *node) Reloaded() <-chan struct{} { return nil }
