package node

import (
	"context"
	"crypto/x509"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/connlimit"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/serving/httplocks"
	"github.com/stile-lock/stile/server/internal/storage/audit"
)

// gateway is the node as the HTTP server for locks and package forward use it.
type gateway struct {
	*Node
	dial func(ctx context.Context, addr string) (net.Conn, error)
}

// Gateway returns the node for the HTTP server for locks. dial connects to another node as a client.
func (n *Node) Gateway(dial func(ctx context.Context, addr string) (net.Conn, error)) httplocks.Backend {
	return gateway{n, dial}
}

func (g gateway) Route() (active string, known bool, changed <-chan struct{}) {
	sh := g.shards[shardCount-1] // which gets a new mode last
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if !g.cutOff.Load() {
		_, active = sh.serving()
	}
	return active, !sh.admit.Undecided(), sh.admissionChanged.next()
}

func (g gateway) CutOff() bool { return g.cutOff.Load() }

// SetCutOff notes whether the active node is out of reach. This node then refuses what it would pass on.
func (n *Node) SetCutOff(cutOff bool) {
	if n.cutOff.Load() == cutOff {
		return
	}
	sh := n.shards[shardCount-1]
	sh.mu.Lock()
	defer sh.mu.Unlock()
	n.cutOff.Store(cutOff)
	sh.admissionChanged.fire()
}

// pipe is the node's end of a connection in memory, which needs no TLS.
type pipe struct{ net.Conn }

// LocalAddr is for the answer to a hello.
func (pipe) LocalAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }

// RemoteAddr is what operators see of a holder.
func (pipe) RemoteAddr() net.Addr { return &net.UnixAddr{Name: "this node"} }

// localWithin is how long a request over HTTP waits for a slot.
const localWithin = 2 * time.Second

// Local returns a restricted connection if the node has too many.
func (g gateway) Local() (net.Conn, protocol.Code) {
	slot, ok := g.takeSlot(time.After(localWithin))
	g.mu.Lock() // Shutdown takes it before it waits for the connections
	defer g.mu.Unlock()
	switch {
	case g.stopping.Load():
		return nil, protocol.CodeStopping
	case !ok:
		g.limits.CountRejection()
		g.logLimit(connlimit.TooMany)
		return nil, protocol.CodeLimit
	}
	ours, theirs := net.Pipe()
	g.open(pipe{ours}, slot, netip.Addr{}, direct)
	return theirs, 0
}

func (g gateway) Dial(ctx context.Context, addr string) (net.Conn, error) { return g.dial(ctx, addr) }

func (g gateway) Enter(client net.Addr) (leave func(), ok bool) {
	addr := sourceOf(client)
	return func() { g.limits.LeaveAddress(addr) }, g.limits.EnterAddress(addr)
}

func (g gateway) NeedsSecret() bool { return g.needsSecret() }

func (g gateway) Authorize(client net.Addr, secret string, cert *x509.Certificate) (passOn string, barred bool) {
	reason := "no secret given"
	if secret != "" {
		if _, ok := g.identify([]byte(secret)); ok {
			return secret, false
		}
		reason, barred = "wrong secret", g.wrongSecret(sourceOf(client), []byte(secret))
	} else if a := g.cfg.Accounts.ByCertificate(cert); a != nil {
		return asAccount + a.Name, false
	}
	g.logs.unauthorized.Log(g.cfg.Log, slog.LevelWarn, "client refused", slog.String("error", reason), slog.String("remote", client.String()))
	return "", barred
}

func (g gateway) Reloaded() <-chan struct{} { return g.accountsChanged.next() }

func (g gateway) Refused(client net.Addr, key []byte, code protocol.Code) {
	g.counts.refused[code].Add(1)
	if g.cfg.Audit.Wants(key) {
		g.cfg.Audit.Add(key, &audit.Entry{Time: time.Now(), Client: "http", Code: code, Remote: client, Stranger: true})
	}
}

// What the HTTP server for locks reads from this node without asking the active one.

func (g gateway) Asked(key, nonce []byte) (value string, live bool) {
	sh := g.shardOfKey(key)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.table.Asked(key, locktable.MakeNonce(nonce))
}

func (g gateway) Shares(key []byte, most int) []uint16 {
	sh := g.shardOfKey(key)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.table.Shares(key, most)
}

func (g gateway) Ended(key []byte, token uint64) bool {
	sh := g.shardOfKey(key)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.table.Ended(key, token)
}
