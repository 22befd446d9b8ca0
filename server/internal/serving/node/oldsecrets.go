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
		use, secret := c.oldSecret(of)
		if secret != nil {
			found(use)
		}
	})
}

// CloseOldSecrets is OldSecrets, but also closes these connections. As after any drop, their waiters
// leave the queues and their locks stay (SPEC.md 6.5).
func (n *Node) CloseOldSecrets(of *accounts.Account, closed func(OldSecretUse)) {
	n.slots.each(func(c *conn) {
		use, secret := c.oldSecret(of)
		if secret == nil {
			return
		}
		// Without its secret, the connection is not listed or counted again while it lingers.
		unchanged := c.secret.CompareAndSwap(secret, nil)
		if unchanged {
			c.shut()
			closed(use)
		}
	})
}

// oldSecret returns the connection's secret if that is an old one of the account, or else nil.
func (c *conn) oldSecret(of *accounts.Account) (use OldSecretUse, secret *[]byte) {
	a, secret := c.account.Load(), c.secret.Load()
	otherAccount := of != nil && a != of
	if a == nil || otherAccount || secret == nil {
		return use, nil
	}
	byCertificate := len(*secret) == 0 || string(*secret) == asAccount+a.Name
	if byCertificate {
		return use, nil
	}
	owner, first := c.n.cfg.Accounts.File().OwnerOf(*secret)
	ofAnother := owner != "" && owner != a.Name // a hello or a reload is changing the connection's account
	if first || ofAnother {
		return use, nil
	}
	use = OldSecretUse{
		Account: a.Name, Client: c.clientName(), Addr: transport.Remote(c.nc), Accepted: owner != "",
		Opened: time.Now().Add(-time.Duration(c.n.now() - c.opened)),
	}
	return use, secret
}
