package node

import (
	"bytes"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/accounts"
	"github.com/stile-lock/stile/server/internal/secrets"
	"github.com/stile-lock/stile/server/locktable"
	"github.com/stile-lock/stile/server/transport"
)

// maxWrongSecrets is how many wrong secrets end a connection.
const maxWrongSecrets = 3

// handle does what a line asks for. It reports false if the connection must be closed.
func (c *conn) handle(now locktable.Time, line []byte) bool {
	r := &c.req.Request
	code := protocol.ParseRequest(line, r)
	if c.over != "" && !c.mayAsk(line, code != 0) {
		return true
	}
	switch {
	case code == protocol.CodeVersion:
		c.refuse(r.Op, r.Key, code, protocol.Version)
		return true
	case code != 0 && r.Op == protocol.OpAcquire && r.Key != nil:
		return c.acquire(now, code)
	case code != 0 && r.Op == protocol.OpWho && r.Key != nil:
		return c.watch(now, code)
	case code != 0 && r.Op == 0 && isProxyHeader(line):
		c.n.badProxy.Log(c.n.cfg.Log, slog.LevelWarn, "client refused", slog.String("error", proxyHint), slog.String("remote", transport.Remote(c.nc)))
		c.refuse(0, nil, code, proxyHint)
		return false
	case code != 0:
		if alone := c.n.cfg.Cluster == nil || c.n.cfg.Self < 0; alone && transport.IsFirstLine(line) {
			c.n.noteDialByPeer(now, c)
		}
		c.refuse(r.Op, r.Key, code, "")
		return r.Op != 0
	}
	switch r.Op {
	case protocol.OpPing:
		c.noteCaller(r.Key)
		c.out.close(protocol.AppendPing(c.out.open(0), r.Key), &c.toFlush)
		return true
	case protocol.OpHello:
		return c.hello()
	}
	if !c.authorized.Load() {
		c.logUnauthorized("no secret given")
		c.refuse(r.Op, r.Key, protocol.CodeUnauthorized, "say hello with the secret first: H 1 name secret")
		return true
	}
	switch r.Op {
	case protocol.OpAcquire:
		return c.acquire(now, 0)
	case protocol.OpWho:
		return c.watch(now, 0)
	case protocol.OpExit:
		c.becomeLifeline()
		return true
	}
	c.change(now)
	return true
}

// noteDialByPeer is called when another node has dialed this one, which has no cluster. It
// grants locks independently of them, so a lock can have two holders.
func (n *Node) noteDialByPeer(now locktable.Time, c *conn) {
	n.dialedUntil.Store(int64(now + locktable.Time(time.Minute)))
	n.dialedByPeers.Log(n.cfg.Log, slog.LevelError, "nodes of a cluster dial this node, which has no --peers", slog.String("remote", transport.Remote(c.nc)))
}

// DialedByPeers reports whether the node has no cluster, and nodes of one have dialed it in the
// last minute.
func (n *Node) DialedByPeers() bool { return int64(n.now()) < n.dialedUntil.Load() }

// addPending counts a request that may have to wait. It reports false, and the connection must be
// closed, if there are too many.
func (c *conn) addPending() bool {
	if int(c.pending.Load()) >= c.n.cfg.MaxUnanswered {
		c.refuse(0, nil, protocol.CodeLimit, "too many unanswered requests on this connection")
		return false
	}
	c.pending.Add(1)
	return true
}

// acquire passes an acquire to the lock table. So it does with a malformed one, which is
// to be refused with a code: the table keeps the answers for a key in order.
func (c *conn) acquire(now locktable.Time, malformed protocol.Code) bool {
	if !c.addPending() {
		return false
	}
	r, sh := &c.req, c.n.shardOfKey(c.req.Key)
	if malformed != 0 {
		sh.lock(&c.toFlush)
		r.Session, r.Account = c.session, c.account.Load()
		sh.admit.RefuseAcquire(now, r, malformed)
		sh.unlock()
		return true
	}
	now = c.lockShard(sh, now)
	defer sh.unlock()
	if !sh.admit.Acquire(now, r) {
		c.pending.Add(-1)
		c.redirect(sh)
	}
	return true
}

// change does a release, keep, cancel, finish or untie, and answers it.
func (c *conn) change(now locktable.Time) {
	r, sh := &c.req, c.n.shardOfKey(c.req.Key)
	now = c.lockShard(sh, now)
	c.changeIn(sh, now)
	mayBeResumed := r.Op == protocol.OpKeep && sh.table.MayBeResumed(r.Token)
	sh.unlock()
	if mayBeResumed {
		c.n.lookForClaim(sh, r.Key, r.Token)
	}
}

// changeIn is change while the shard is locked.
func (c *conn) changeIn(sh *shard, now locktable.Time) {
	r := &c.req
	changed := sh.admit.Change(now, r)
	if changed.Moved {
		c.redirect(sh)
		return
	}
	before, code, lease := sh.pos, changed.Code, changed.Lease
	sh.deliver() // the answer has to wait for the standbys to have the change
	if sh.pos == before && tellsOfTable(code) {
		sh.barrier()
	}
	buf := c.out.open(sh.answerPos(code))
	switch {
	case code != 0:
		sh.refused(c, r.Op, r.Key, code)
		buf = protocol.AppendError(buf, r.Op, r.Key, code, c.explain(code, changed.Tag))
	case r.Op == protocol.OpRelease: // the table counts releases
		buf = protocol.AppendRelease(buf, r.Key, r.Token)
	case r.Op == protocol.OpKeep:
		sh.counts.renewals++
		c.out.granted = true
		buf = protocol.AppendKeep(buf, r.Key, r.Token, lease)
	case r.Op == protocol.OpFinish:
		c.out.granted = true
		buf = protocol.AppendFinish(buf, r.Key, r.Token, lease, nil)
	case r.Op == protocol.OpUntie:
		buf = protocol.AppendUntie(buf, r.Key, r.Token)
	case r.Op == protocol.OpCancel:
		sh.counts.cancels++
		buf = protocol.AppendCancel(buf, r.Key, r.Nonce)
	}
	c.out.close(buf, &c.toFlush)
}

// redirect answers the request with the address of the active node. Called with the
// shard's lock held.
func (c *conn) redirect(sh *shard) { c.out.moved(sh, c.req.Op, c.req.Key) }

// lockShard locks the shard for the request that was read at a moment, and returns the time that counts
// for it. It first holds the request back for as long as admission says.
func (c *conn) lockShard(sh *shard, read locktable.Time) (now locktable.Time) {
	r := &c.req
	r.Session, r.Read, r.Account, r.Pending = c.session, read, c.account.Load(), int(c.pending.Load())
	now = read
	for {
		sh.lock(&c.toFlush)
		if c.held {
			now = c.n.now()
		}
		until := sh.admit.HoldUntil(r)
		if until <= now {
			return now
		}
		changed := sh.admissionChanged.next()
		sh.unlock()
		c.endTurn()
		c.n.held.Add(1)
		c.wait(until, changed)
		c.n.held.Add(-1)
		c.held = true
	}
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
	if c.name.Load() == nil {
		c.stayFor(afterHello)
	}
	if c.n.cfg.Accounts != nil {
		c.secret.Store(new(bytes.Clone(c.req.Secret)))
	}
	c.authorized.Store(true)
	c.name.Store(&name)
	node := c.n.cfg.Advertise
	if node == "" {
		node = withoutZone(c.nc.LocalAddr())
	}
	profiles := Profiles
	if cluster := c.n.cfg.Cluster; cluster != nil && cluster.Quorum {
		profiles = QuorumProfiles
	} else if cluster != nil {
		profiles = ClusterProfiles
	}
	profiles += ",value"
	if c.canBeLifeline() {
		profiles += ",exit"
	}
	profiles = offered(profiles, c.n.admit.ExpectedVersion(), gated)
	c.out.close(protocol.AppendWelcome(c.out.open(0), []byte(node), []byte(profiles)), &c.toFlush)
	return true
}

// withoutZone formats an address for clients. The zone of a link-local address, as in
// [fe80::5%eth0]:5625, has a meaning on this machine only.
func withoutZone(addr net.Addr) string {
	if tcp, ok := addr.(*net.TCPAddr); ok && tcp.Zone != "" {
		return (&net.TCPAddr{IP: tcp.IP, Port: tcp.Port}).String()
	}
	return addr.String()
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
			refuse("the certificate names no account, so this node asks for a secret: H 1 name secret")
		} else {
			refuse("this node asks for a secret: H 1 name secret")
		}
		return nil, false, c.wrong < maxWrongSecrets
	}
	if account, ok = c.identify(r.Secret); ok {
		return account, true, true
	}
	barred := n.wrongSecret(c.addr, r.Secret)
	c.wrong++
	c.logUnauthorized("wrong secret")
	refuse("wrong secret")
	return nil, false, c.wrong < maxWrongSecrets && !barred
}

// wrongSecret counts a wrong secret, and reports whether its address is barred.
func (n *Node) wrongSecret(addr netip.Addr, secret []byte) bool {
	barred, begins := n.addrs.wrongSecret(addr, secret, time.Now())
	if begins {
		n.barred.Log(n.cfg.Log, slog.LevelWarn, "address barred",
			slog.String("address", addr.String()), slog.Duration("for", secrets.CountedFor))
	}
	return barred
}

// logUnauthorized logs a client without the secret. The client's name is left out: it
// may be a secret in the wrong place.
func (c *conn) logUnauthorized(reason string) {
	c.n.unauthorized.Log(c.n.cfg.Log, slog.LevelWarn, "client refused", slog.String("error", reason), slog.String("remote", transport.Remote(c.nc)))
}
