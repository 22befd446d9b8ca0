package node

import (
	"time"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/peers/transport"
)

// OldSecretUse is a connection that has said hello with a secret of its account other than the one
// in the first line of the account's file.
type OldSecretUse struct {
	Account, Client, Addr string
	Opened                time.Time
	// Accepted: the secret is the second line of the file. Otherwise the file no longer has it.
	Accepted bool
}

// OldSecrets calls found for each connection to this node that uses an old secret of the account.
// A nil account stands for all.
func (n *Node) OldSecrets(of *accounts.Account, found func(OldSecretUse)) {
	n.slots.each(func(c *conn) {
		use, isOld := c.oldSecret(of)
		if isOld {
			found(use)
		}
	})
}

// CloseOldSecrets is OldSecrets, but also closes these connections. As after any drop, their waiters
// leave the queues and their locks stay (SPEC.md 6.5).
func (n *Node) CloseOldSecrets(of *accounts.Account, closed func(OldSecretUse)) {
	n.slots.each(func(c *conn) {
		use, isOld := c.oldSecret(of)
		if !isOld {
			return
		}
		wasOpen := c.revoke()
		if wasOpen {
			closed(use)
		}
	})
}

// oldSecret reports whether the connection has an old secret of the account, and is not being closed for that.
func (c *conn) oldSecret(of *accounts.Account) (use OldSecretUse, isOld bool) {
	a, secret := c.account.Load(), c.secret.Load()
	otherAccount := of != nil && a != of
	if a == nil || otherAccount || secret == nil || c.revoked.Load() {
		return use, false
	}
	byCertificate := len(*secret) == 0 || string(*secret) == asAccount+a.Name
	if byCertificate {
		return use, false
	}
	owner, first := c.n.cfg.Accounts.File().OwnerOf(*secret)
	ofAnother := owner != "" && owner != a.Name // a hello or a reload is changing the connection's account
	if first || ofAnother {
		return use, false
	}
	use = OldSecretUse{
		Account: a.Name, Client: c.clientName(), Addr: transport.Remote(c.nc), Accepted: owner != "",
		Opened: time.Now().Add(-time.Duration(c.n.now() - c.opened)),
	}
	return use, true
}
