package node

import (
	"log/slog"
	"time"
)

// A connection lasts only as long as its secret or certificate would be accepted again (SPEC.md 10.4). Requests check
// nothing for that: each reload looks at all connections, and each hello looks at its own.

const (
	// lastAnswersWithin is how long a revoked connection waits for the disk and the other nodes.
	lastAnswersWithin = 2 * time.Second
	// revokedFor bounds the life of a revoked connection, which its client could prolong by reading slowly.
	revokedFor = lastAnswersWithin + 2*lingerFor
)

// CloseRevoked closes the connections whose secret or CA was removed, or that would not get their account again.
func (n *Node) CloseRevoked() {
	closed := 0
	n.slots.each(func(c *conn) {
		if !c.outdated() {
			return
		}
		wasOpen := c.revoke()
		if wasOpen {
			closed++
		}
	})
	if closed > 0 {
		n.cfg.Log.Info("closing connections whose secret, CA or account was removed", slog.Int("connections", closed))
	}
}

// keepChains is called after the handshake, because TLS tells them only once that has ended.
func (c *conn) keepChains() {
	if c.tls == nil {
		return
	}
	c.chains.Store(new(c.tls.ConnectionState().VerifiedChains))
	if c.hasRemovedCA() { // a reload during the handshake has not seen these chains
		c.revoke()
	}
}

func (c *conn) hasRemovedCA() bool {
	chains := c.chains.Load()
	return chains != nil && c.n.cfg.TLS.HasRemovedCA(*chains)
}

// outdated reports whether the connection's secret or certificate no longer gives it the permissions that it has.
func (c *conn) outdated() bool {
	if c.hasRemovedCA() {
		return true
	}
	if !c.n.needsSecret() || !c.authorized.Load() {
		return false
	}
	account := c.account.Load()
	if account != nil && account.Rules() == nil {
		return true
	}
	secret := c.secret.Load()
	if secret == nil || len(*secret) == 0 {
		return c.n.cfg.Accounts.ByCertificate(c.certificate()) != account
	}
	named, accepted := c.identify(*secret)
	return !accepted || named != account
}

// revoke closes the connection so that a client with a valid secret can go on over a new connection. It reports
// false if the connection was revoked before.
func (c *conn) revoke() bool {
	again := c.revoked.Swap(true)
	if again {
		return false
	}
	c.shut()
	time.AfterFunc(revokedFor, c.cut)
	return true
}

// sendLastAnswers is called when a revoked connection is no longer read, and before its waiters leave their queues.
// In the usual order, a grant that waits for the disk would pass to the next waiter (SPEC.md 6.6). The reattach grace
// would also run out while the other answers wait, before the client has seen the close (9.6).
func (c *conn) sendLastAnswers() (sent bool) {
	c.out.drainWithin(lastAnswersWithin)
	return !c.out.awaitsCommit()
}
