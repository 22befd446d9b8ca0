package node

import (
	"bytes"
	"crypto/x509"
	"net"
	"net/netip"
	"sync/atomic"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/contract"
)

// identity is who the client of a connection is. The reader sets it, and any goroutine may read it.
type identity struct {
	authorized atomic.Bool                           // no secret is needed, or the client has given it
	account    atomic.Pointer[accounts.Account]      // nil: it may do everything, if it is authorized
	name       atomic.Pointer[string]                // from its hello; nil before
	secret     atomic.Pointer[[]byte]                // of its last good hello; nil if the node asks for none
	chains     atomic.Pointer[[][]*x509.Certificate] // as its TLS handshake has verified them; nil before
	httpCaller atomic.Pointer[netip.Addr]            // see noteCaller; nil: none

	wrongSecrets int // only the reader uses it
}

// clientName is "" before a hello.
func (id *identity) clientName() string {
	if name := id.name.Load(); name != nil {
		return *name
	}
	return ""
}

// hello checks the secret, if the node asks for one, and answers with the node's name.
func (c *conn) hello() bool {
	c.httpCaller.Store(nil)
	account, ok, goOn := c.checkSecret()
	if !ok {
		return goOn
	}
	name := string(c.req.Name)
	c.join(account, name)
	c.limits.SaidHello(c.n.now())
	if c.n.needsSecret() {
		c.secret.Store(new(bytes.Clone(c.req.Secret)))
	}
	c.authorized.Store(true)
	c.name.Store(&name)
	if c.outdated() { // a reload since checkSecret has not seen this secret
		c.revoke()
	}
	node := c.n.cfg.Advertise
	if node == "" {
		node = withoutZone(c.nc.LocalAddr())
	}
	profiles := c.profiles()
	c.out.close(protocol.AppendWelcome(c.out.open(0), []byte(node), []byte(profiles)), &c.toFlush)
	return true
}

// profiles returns those that the node offers on this connection.
func (c *conn) profiles() string {
	var profiles string
	switch cluster := c.n.cfg.Cluster; {
	case cluster == nil || cluster.Alone:
		profiles = Profiles
	case cluster.Durability == contract.Quorum:
		profiles = QuorumProfiles
	default:
		profiles = ClusterProfiles
	}
	profiles += ",value"
	if c.canBeLifeline() {
		profiles += ",exit"
	}
	return profiles
}

// withoutZone formats an address for clients. The zone of a link-local address, as in
// [fe80::5%eth0]:5625, has a meaning on this machine only.
func withoutZone(addr net.Addr) string {
	if tcp, ok := addr.(*net.TCPAddr); ok && tcp.Zone != "" {
		return (&net.TCPAddr{IP: tcp.IP, Port: tcp.Port}).String()
	}
	return addr.String()
}
