package node

import (
	"log/slog"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/system/ratelog"
)

// stallLines limit the rate for groups of keys, so that a key whose leases always run out hides few others.
type stallLines [8]ratelog.Line

func (lines *stallLines) init() {
	for i := range lines {
		lines[i].Burst = 2
	}
}

func (lines *stallLines) of(key []byte) *ratelog.Line {
	return &lines[locktable.HashKey(key)%uint64(len(lines))]
}

// logStall names the holder whose lease has run out while others wait, because the next grants soon push it out of the
// history. Called with the shard's lock held.
func (n *Node) logStall(stall *locktable.Stall, passedOver int) {
	holder := n.client(stall.Session, stall.Owner)
	attrs := []slog.Attr{
		slog.String("key", string(stall.Key)), slog.Uint64("token", stall.Token),
		slog.String("holder", holder.Name), slog.String("holder_address", holder.Addr),
		slog.Int("waiting", stall.Waiting), slog.Duration("longest_wait", stall.LongestWait.Round(time.Millisecond)),
	}
	if passedOver > 0 {
		attrs = append(attrs, slog.Int("passed_over", passedOver))
	}
	n.logs.stalls.of(stall.Key).Log(n.cfg.Log, slog.LevelWarn, "a lease has expired while others wait", attrs...)
}

// noteNonce is called for each acquire. The HTTP server for locks speaks for its callers, so its silence says nothing of them.
func (c *conn) noteNonce() {
	r := &c.req
	if c.hasNonces || len(r.Nonce) == 0 || c.httpCaller.Load() != nil {
		return
	}
	c.hasNonces = true
	c.n.admit.Clients.Add(c.session, r.Nonce, r.Owner, c)
}

// LastRead implements admit.Connection.
func (c *conn) LastRead() locktable.Time { return locktable.Time(c.lastRead.Load()) }

// sleeps reports whether the client was passed over, and has not woken up. It still waits, so its connection is not idle.
func (c *conn) sleeps() bool { return c.passedOverAt.Load() > c.lastRead.Load() }
