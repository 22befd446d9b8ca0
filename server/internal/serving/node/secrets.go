package node

import (
	"bytes"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/peers/transport"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// noSecretGiven appears in the errors of all clients, whose users don't know the wire.
const noSecretGiven = "this node asks for a secret, but the client has sent none"

// maxWrongSecrets is how many wrong secrets end a connection.
const maxWrongSecrets = 3

// asAccount and the name of an account stand for a secret in the hello of a node that passes on a
// request over HTTP, whose client has shown that account's certificate.
const asAccount = "as:"

func (n *Node) needsSecret() bool { return len(n.cfg.Secrets.All()) > 0 || n.cfg.Accounts != nil }

// identify returns the account of a secret, which is nil for the node's own.
func (n *Node) identify(secret []byte) (a *accounts.Account, ok bool) {
	a = n.cfg.Accounts.BySecret(secret)
	return a, a != nil || n.cfg.Secrets.Has(secret)
}

// identify is Node.identify, but also takes another node's word.
func (c *conn) identify(secret []byte) (a *accounts.Account, ok bool) {
	if a, ok = c.n.identify(secret); ok {
		return a, true
	}
	name, passedOn := bytes.CutPrefix(secret, []byte(asAccount))
	if !passedOn || !c.isOfANode() {
		return nil, false
	}
	all := c.n.cfg.Accounts.All()
	if i := slices.IndexFunc(all, func(a *accounts.Account) bool { return a.Name == string(name) && a.Rules() != nil }); i >= 0 {
		return all[i], true
	}
	return nil, false
}

// isOfANode reports whether this node has opened the connection, or one with the certificate of a peer.
func (c *conn) isOfANode() bool {
	_, own := c.base.(pipe)
	cert := c.certificate()
	if own || cert == nil {
		return own
	}
	return slices.ContainsFunc(c.n.cfg.PeerList, func(p contract.Peer) bool {
		host, _, _ := net.SplitHostPort(p.Addr)
		return cert.VerifyHostname(host) == nil
	})
}

// hasAccountOf reports whether a hello with the secret would leave the connection's account as it is.
func (c *conn) hasAccountOf(secret []byte) bool {
	a, _ := c.identify(secret)
	return a == c.account.Load()
}

// checkSecret returns the account of a hello, or refuses one without the secret. goOn is false if the connection must
// be closed.
func (c *conn) checkSecret() (account *accounts.Account, ok, goOn bool) {
	r, n := &c.req, c.n
	if !n.needsSecret() {
		return nil, true, true
	}
	refuse := func(text string) { c.refuse(r.Op, r.Key, protocol.CodeUnauthorized, text) }
	if len(r.Secret) == 0 {
		if account = n.cfg.Accounts.ByCertificate(c.certificate()); account != nil {
			return account, true, true
		}
		c.logUnauthorized("no secret given")
		if n.cfg.Accounts != nil && c.certificate() != nil {
			refuse("the certificate names no account, so " + noSecretGiven)
		} else {
			refuse(noSecretGiven)
		}
		return nil, false, c.wrongSecrets < maxWrongSecrets
	}
	if account, ok = c.identify(r.Secret); ok {
		return account, true, true
	}
	barred := n.wrongSecret(c.addr, r.Secret)
	c.wrongSecrets++
	c.logUnauthorized("wrong secret")
	refuse("wrong secret")
	return nil, false, c.wrongSecrets < maxWrongSecrets && !barred
}

// wrongSecret counts a wrong secret, and reports whether its address is barred.
func (n *Node) wrongSecret(addr netip.Addr, secret []byte) bool {
	if !addr.IsValid() {
		return false
	}
	barred, begins := n.wrongSecrets.Add(addr, secret, time.Now())
	if begins {
		n.logs.barred.Log(n.cfg.Log, slog.LevelWarn, "address barred",
			slog.String("address", addr.String()), slog.Duration("for", secrets.CountedFor))
	}
	return barred
}

// logUnauthorized logs a client without the secret. The client's name is left out: it
// may be a secret in the wrong place.
func (c *conn) logUnauthorized(reason string) {
	c.n.logs.unauthorized.Log(c.n.cfg.Log, slog.LevelWarn, "client refused", slog.String("error", reason), slog.String("remote", transport.Remote(c.nc)))
}

// Barred returns the addresses that gave too many different wrong secrets in the last
// minute.
func (n *Node) Barred() []netip.Addr { return n.wrongSecrets.Barred(time.Now()) }
