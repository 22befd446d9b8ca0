package node

import (
	"log/slog"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/peers/transport"
)

// handle does what a line asks for. It reports false if the connection must be closed.
func (c *conn) handle(now locktable.Time, line []byte) bool {
	r := &c.req.Request
	code := protocol.ParseRequest(line, r)
	switch {
	case code == protocol.CodeVersion:
		c.refuse(r.Op, r.Key, code, protocol.Version)
		return true
	case code != 0 && r.Op == protocol.OpAcquire && r.Key != nil:
		return c.acquire(now, code)
	case code != 0 && r.Op == protocol.OpWho && r.Key != nil:
		return c.watch(now, code)
	case code != 0 && r.Op == 0 && isProxyHeader(line):
		hint := c.n.proxyHint()
		c.n.logs.badProxy.Log(c.n.cfg.Log, slog.LevelWarn, "client refused", slog.String("error", hint), slog.String("remote", transport.Remote(c.nc)))
		c.refuse(0, nil, code, hint)
		return false
	case code != 0:
		c.noteStrayPeer(now, line)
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
	c.change(now, line)
	return true
}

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
	c.noteNonce()
	now = c.lockShard(sh, now)
	defer sh.unlock()
	if !sh.admit.Acquire(now, r) {
		c.pending.Add(-1)
		c.redirect(sh)
	}
	return true
}

// change does a release, keep, cancel, finish or untie, and answers it.
func (c *conn) change(now locktable.Time, line []byte) {
	r, sh := &c.req, c.n.shardOfKey(c.req.Key)
	now = c.lockShard(sh, now)
	c.changeIn(sh, now, line)
	mayBeResumed := r.Op == protocol.OpKeep && sh.table.MayBeResumed(r.Token)
	sh.unlock()
	if mayBeResumed {
		c.n.lookForClaim(sh, r.Key, r.Token)
	}
}

// changeIn is change while the shard is locked.
func (c *conn) changeIn(sh *shard, now locktable.Time, line []byte) {
	r := &c.req
	changed := sh.admit.Change(now, r)
	if changed.Moved {
		c.redirect(sh)
		return
	}
	before := sh.out.Pos
	code, lease := changed.Code, changed.Lease
	sh.out.Deliver() // the change must be in the log before its answer can wait for it
	buf := c.out.openForChange(sh.out.PosOfChange(before, code), code)
	if r.Op == protocol.OpRelease && code == 0 {
		c.hasReleased = true
	}
	switch {
	case code != 0:
		sh.refused(c, r.Op, r.Key, code)
		buf = protocol.AppendError(buf, r.Op, r.Key, code, c.explain(code, 0))
	case r.Op == protocol.OpKeep:
		sh.counts.renewals++
		c.out.granted = true
		buf = protocol.AppendKeep(buf, r.Key, r.Token, lease)
	case r.Op == protocol.OpFinish:
		c.out.granted = true
		buf = protocol.AppendFinish(buf, r.Key, r.Token, lease, nil)
	default: // the answer to a release, untie or cancel is the request
		if r.Op == protocol.OpCancel {
			sh.counts.cancels++
		}
		buf = append(append(buf, line...), '\n')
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
	r.Session, r.Account = c.session, c.account.Load()
	r.Read = read
	r.Pending = int(c.pending.Load())
	now = read
	for {
		sh.lock(&c.toFlush)
		if c.delayed {
			now = c.n.now()
		}
		until := sh.admit.HoldUntil(r)
		if until <= now {
			return now
		}
		changed := sh.admissionChanged.next()
		sh.unlock()
		c.turn.end()
		c.n.onHold.Add(1)
		c.wait(until, changed)
		c.n.onHold.Add(-1)
		c.delayed = true
	}
}
