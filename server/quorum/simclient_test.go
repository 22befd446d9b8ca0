package quorum

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/locktable"
)

// simClient acquires a key, keeps it for a while, and releases it, again and again.
type simClient struct {
	w    *world
	id   int
	node int
	turn int
	hold *hold
	busy bool // it acquires or holds a lock
}

// request is a line of a client on a connection of its own.
type request struct {
	c     *simClient
	p     *proc
	op    protocol.Op
	key   string
	nonce string
	token uint64
	lease time.Duration
	wait  time.Duration

	session locktable.Session
	term    uint64 // world.term when it was sent
	over    bool
	then    func(*reply) // nil: the connection was lost
}

type reply struct {
	r     *request
	kind  protocol.Op
	token uint64
	lease time.Duration
	made  Time
	pos   uint64
	addr  string
	term  uint64 // in which its node was active; 0: it was not
}

func (r *request) finish(a *reply) {
	if !r.over {
		r.over = true
		r.then(a)
	}
}

func (r *request) lost() {
	r.c.w.after(time.Millisecond, func() { r.finish(nil) })
}

func (r *request) answered(a *reply) {
	if w := r.c.w; a.term != 0 && a.kind != protocol.OpMoved && a.kind != protocol.OpError {
		if a.term < r.term {
			w.fail("n%d answers %c from an outdated table: a later leader had answered before the request was sent", r.p.id, a.kind)
		}
		w.term = max(w.term, a.term)
	}
	r.c.w.after(r.c.w.between(50*time.Microsecond, time.Millisecond), func() { r.finish(a) })
}

// send sends a request to the node that the client knows. Clients reach all nodes that run.
func (c *simClient) send(r request, then func(*reply)) {
	w := c.w
	r.c, r.then, r.term = c, then, w.term
	n := w.nodes[c.node]
	w.after(w.between(50*time.Microsecond, time.Millisecond), func() {
		if n.p == nil {
			r.lost()
			return
		}
		r.p = n.p
		n.p.deliver(func() { n.p.read(&r) })
	})
	w.after(3*time.Second, func() {
		if !r.over && r.p != nil {
			r.p.deliver(func() { r.p.drop(&r) })
		}
		r.finish(nil)
	})
}

func (p *proc) drop(r *request) {
	p.onHold = slices.DeleteFunc(p.onHold, func(held *request) bool { return held == r })
	if p.sessions[r.session] != r {
		return
	}
	delete(p.sessions, r.session)
	for _, sh := range p.shards {
		sh.Shard.Drop(p.Now(), r.session)
		p.settle(sh)
	}
}

func (p *proc) read(r *request) {
	sh := p.shards[p.ShardOf(locktable.HashKey([]byte(r.key)))]
	if sh.Holds() {
		p.onHold = append(p.onHold, r)
		return
	}
	p.ticket++
	id := p.ticket
	p.sessions[id], r.session = r, id
	if r.op == protocol.OpAcquire {
		if !sh.Acquire(p.Now(), &locktable.Acquire{
			Session: id, Key: []byte(r.key), Wait: cmp.Or(r.wait, 2*time.Second), Lease: r.lease, Nonce: locktable.MakeNonce([]byte(r.nonce)), MayQueue: true,
		}) {
			p.answer(sh, &reply{r: r, kind: protocol.OpMoved, addr: p.active})
			return
		}
		p.settle(sh)
		return
	}
	lease, code, ok := sh.Change(p.Now(), id, &protocol.Request{Op: r.op, Key: []byte(r.key), Token: r.token, Lease: r.lease})
	a := &reply{r: r, kind: r.op, token: r.token, lease: lease, made: p.w.now}
	switch {
	case !ok:
		a.kind, a.addr = protocol.OpMoved, p.active
	case code == protocol.CodeNotHeld:
		a.kind = protocol.OpCancel // stands for not-held
	case code != 0:
		a.kind = protocol.OpError
	}
	p.settle(sh)
	p.answer(sh, a)
}

// follow turns to the node of a redirect, whose address is like n0:1.
func (c *simClient) follow(a *reply) { c.node = int(a.addr[1] - '0') }

// think returns when a client sends its next request. That is often just before the next fault, so that
// the fault meets changes on their way.
func (w *world) think() Time {
	if left := w.faultAt - w.now; left > 10*time.Millisecond && !w.oneIn(3) {
		return left - w.between(0, 5*time.Millisecond)
	}
	return w.between(0, 300*time.Millisecond)
}

// backoff returns when a client tries again after an error.
func (w *world) backoff() Time { return w.between(time.Millisecond, 200*time.Millisecond) }

// persist sends a request until it has an answer other than a redirect or no-active.
func (c *simClient) persist(r request, then func(*reply)) {
	c.send(r, func(a *reply) {
		switch {
		case a == nil, a.kind == protocol.OpError:
			c.node = c.w.rng.IntN(len(c.w.nodes))
			c.w.after(c.w.backoff(), func() { c.persist(r, then) })
		case a.kind == protocol.OpMoved:
			c.follow(a)
			c.w.after(c.w.backoff()/10, func() { c.persist(r, then) })
		default:
			then(a)
		}
	})
}

func (c *simClient) begin() {
	w := c.w
	if w.quiet {
		return
	}
	c.turn++
	c.busy = true
	if w.oneIn(4) {
		c.node = w.rng.IntN(len(w.nodes))
	}
	wait := 2 * time.Second
	if w.oneIn(3) {
		wait = protocol.NoQueue
	}
	key := fmt.Sprintf("k%d", w.rng.IntN(1+len(w.clients)/2))
	lease := w.between(2*time.Second, 10*time.Second).Truncate(time.Millisecond)
	c.persist(request{op: protocol.OpAcquire, key: key, wait: wait, lease: lease, nonce: fmt.Sprintf("c%d-%d", c.id, c.turn)}, func(a *reply) {
		if a.kind == protocol.OpTimeout {
			c.again()
			return
		}
		w.granted(c, key, a)
		w.after(w.think(), func() { c.keep(lease) })
	})
}

func (w *world) granted(c *simClient, key string, a *reply) {
	w.grants++
	w.logf("c%d has %s with %d", c.id, key, a.token)
	if by := w.tokens[a.token]; by != nil {
		w.fail("c%d gets token %d of %s, which was c%d's", c.id, a.token, key, by.id)
	}
	w.tokens[a.token] = c
	c.hold = &hold{key: key, c: c, token: a.token, made: a.made, until: a.made + a.lease}
	if h := w.holders[key]; h != nil && a.token < h.token && c.hold.until <= h.made {
		return // it waited for its commit until its lease had ended, and the next grant has overtaken it
	}
	if h := w.holders[key]; h != nil && !h.ending && h.until > w.now {
		w.fail("%s has two holders: c%d with %d until %v, and c%d with %d", key, h.c.id, h.token, h.until, c.id, a.token)
	}
	if a.token <= w.highest[key] {
		w.fail("the token of %s falls from %d to %d", key, w.highest[key], a.token)
	}
	w.highest[key] = a.token
	w.holders[key] = c.hold
}

// keep renews the lease or releases the lock.
func (c *simClient) keep(lease time.Duration) {
	w, h := c.w, c.hold
	op := protocol.OpRelease
	if w.rng.IntN(3) == 0 && !w.quiet {
		op = protocol.OpKeep
	}
	h.ending = op == protocol.OpRelease
	first := true
	var sent func()
	sent = func() {
		c.send(request{op: op, key: h.key, token: h.token, lease: lease}, func(a *reply) {
			switch {
			case a == nil, a.kind == protocol.OpError, a.kind == protocol.OpMoved:
				if a != nil && a.kind == protocol.OpMoved {
					c.follow(a)
				} else {
					first = first && a != nil // the request may have taken effect
					c.node = w.rng.IntN(len(w.nodes))
				}
				w.after(w.backoff(), sent)
			case a.kind == protocol.OpCancel: // not-held
				if a.made < h.until && (first || op == protocol.OpKeep) {
					w.fail("c%d has lost %s with %d, %v before the end of its lease", c.id, h.key, h.token, h.until-a.made)
				}
				h.ending = true
				c.again()
			case op == protocol.OpKeep:
				h.until = a.made + a.lease
				w.after(w.think(), func() { c.keep(lease) })
			default:
				c.again()
			}
		})
	}
	sent()
}

func (c *simClient) again() {
	c.busy = false
	c.w.after(c.w.think(), c.begin)
}
