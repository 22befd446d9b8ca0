package machine

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// cluster is three nodes with one table, as if its copies were perfect. One of them serves. It is written from SPEC.md,
// because the client never imports the server.
type cluster struct {
	w      *world
	nodes  []*node
	active *node // nil while none is
	keys   map[string]*entry
	spent  map[string]bool // nonces
	tokens uint64
}

type node struct {
	addr    string
	isDown  bool  // it refuses dials
	leadsTo *node // the other node to which a lookup of its name leads
	process standstill
}

// entry is a key.
type entry struct {
	key    string
	holder *place
	queue  []*place
}

// place is an acquire, in the queue or as the holder.
type place struct {
	nonce    string
	lease    time.Duration
	turn     *turn // nil while no request claims it
	token    uint64
	expires  time.Duration
	isRecord bool
}

// turn is the answer to one A.
type turn struct {
	wire *wire
	key  string
	text func() string // nil until it is decided
}

func newCluster(w *world) *cluster {
	c := &cluster{w: w, keys: map[string]*entry{}, spent: map[string]bool{}}
	for i := range 3 {
		c.nodes = append(c.nodes, &node{addr: fmt.Sprintf("n%d:1", i)})
	}
	c.active = c.nodes[0]
	return c
}

func (c *cluster) nodeAt(addr string) *node { return c.nodes[addr[1]-'0'] }

// front is an address that follows the active node.
const front = "front:1"

func (c *cluster) lookUp(addr string) string {
	if addr == front {
		return cmp.Or(c.active, c.nodes[0]).addr
	}
	n := c.nodeAt(addr)
	return cmp.Or(n.leadsTo, n).addr
}

func (c *cluster) entry(key string) *entry {
	if c.keys[key] == nil {
		c.keys[key] = &entry{key: key}
	}
	return c.keys[key]
}

// holding returns nil unless the grant stands.
func (c *cluster) holding(key string, token uint64) *place {
	holder := c.entry(key).holder
	if holder == nil || holder.token != token {
		return nil
	}
	return holder
}

func (c *cluster) left(p *place) string {
	return string(protocol.AppendSeconds(nil, max(0, p.expires-c.w.now).Truncate(time.Millisecond)))
}

func (c *cluster) read(x *wire, line string) {
	var r protocol.Request
	if protocol.ParseRequest([]byte(line), &r) != 0 {
		c.w.fail("%s has sent %q", x.name, line)
	}
	e := c.entry(string(r.Key))
	switch {
	case x.isClosed:
	case r.Op == protocol.OpHello:
		x.send("H 1 %s core,cluster,keep,ping,hello,resume,value", x.node.addr)
	case r.Op == protocol.OpPing:
		x.send("P %s", r.Key)
	case c.active == nil && r.Op == protocol.OpAcquire && r.Wait > 0 && r.Wait < MaxHeld:
		t := x.newTurn(e.key) // the node holds the request, and knows nothing of its nonce
		c.w.after(r.Wait, func() { t.say("T " + e.key) })
	case x.node != c.active && r.Op == protocol.OpAcquire:
		x.newTurn(e.key).say(c.refusal(r.Op, e.key))
	case x.node != c.active:
		x.send("%s", c.refusal(r.Op, e.key))
	case r.Op == protocol.OpAcquire:
		c.acquire(e, &r, x.newTurn(e.key))
	case r.Op == protocol.OpCancel:
		c.cancel(e, string(r.Nonce))
		x.send("C %s %s", e.key, r.Nonce)
	case r.Op == protocol.OpWho && e.holder != nil:
		x.send("W %s %d %s 1", e.key, e.holder.token, c.left(e.holder))
	case c.holding(e.key, r.Token) == nil:
		x.send("E %v %s not-held", r.Op, e.key)
	case r.Op == protocol.OpRelease:
		x.send("R %s %d", e.key, r.Token)
		c.free(e)
	default:
		if !e.holder.isRecord {
			c.extend(e, r.Lease)
		}
		e.holder.isRecord = e.holder.isRecord || r.Op == protocol.OpFinish
		x.send("%v %s %d %s", r.Op, e.key, r.Token, c.left(e.holder))
	}
}

func (c *cluster) refusal(op protocol.Op, key string) string {
	if c.active == nil {
		return fmt.Sprintf("E %v %s no-active", op, key)
	}
	return fmt.Sprintf("M %v %s %s", op, key, c.active.addr)
}

func (c *cluster) acquire(e *entry, r *protocol.Request, t *turn) {
	nonce := string(r.Nonce)
	if c.spent[nonce] {
		t.say("E A " + e.key + " spent")
		return
	}
	if e.holder != nil && e.holder.nonce == nonce {
		c.grant(e.holder, t)
		return
	}
	i := slices.IndexFunc(e.queue, func(p *place) bool { return p.nonce == nonce })
	if i < 0 {
		i = len(e.queue)
		e.queue = append(e.queue, &place{nonce: nonce, lease: r.Lease})
	}
	p := e.queue[i]
	p.turn.say("E A " + e.key + " superseded")
	p.turn = t
	c.passOn(e)
	timeOut := func() {
		if p.turn == t {
			p.turn = nil
			c.cancel(e, nonce)
			t.say("T " + e.key)
		}
	}
	switch {
	case r.Wait < 0:
		timeOut()
	case r.Wait > 0:
		c.w.after(r.Wait, timeOut)
	}
}

func (c *cluster) cancel(e *entry, nonce string) {
	c.spent[nonce] = true
	if e.holder != nil && e.holder.nonce == nonce && !e.holder.isRecord {
		c.free(e)
	}
	i := slices.IndexFunc(e.queue, func(p *place) bool { return p.nonce == nonce })
	if i >= 0 {
		p := e.queue[i]
		e.queue = slices.Delete(e.queue, i, i+1)
		p.turn.say("E A " + e.key + " spent")
		p.turn = nil
	}
}

func (c *cluster) free(e *entry) {
	c.spent[e.holder.nonce] = true
	e.holder = nil
	c.passOn(e)
}

// passOn grants a free key to the first place that a request claims.
func (c *cluster) passOn(e *entry) {
	i := slices.IndexFunc(e.queue, func(p *place) bool { return p.turn != nil && !p.turn.wire.isClosed })
	if e.holder != nil || i < 0 {
		return
	}
	p := e.queue[i]
	e.queue = slices.Delete(e.queue, i, i+1)
	c.tokens++
	p.token = c.tokens
	e.holder = p
	c.extend(e, p.lease)
	t := p.turn
	p.turn = nil
	c.grant(p, t)
}

func (c *cluster) grant(p *place, t *turn) {
	t.decide(func() string {
		if c.spent[p.nonce] {
			return fmt.Sprintf("A %s %d 0", t.key, p.token)
		}
		return fmt.Sprintf("A %s %d %s", t.key, p.token, c.left(p))
	})
}

func (c *cluster) extend(e *entry, lease time.Duration) {
	p := e.holder
	p.expires = c.w.now + cmp.Or(lease, 30*time.Second)
	c.w.at(p.expires, func() {
		if e.holder == p && p.expires <= c.w.now {
			c.w.note("the lease of %s %d ends", e.key, p.token)
			c.free(e)
		}
	})
}

// activate lets another node serve, or none. The waiters are told so, and a successor has their places.
func (c *cluster) activate(n *node) {
	if n == c.active {
		return
	}
	c.active = n
	c.w.note("the active node is number %d", slices.Index(c.nodes, n))
	for _, key := range slices.Sorted(maps.Keys(c.keys)) {
		for _, p := range c.entry(key).queue {
			p.turn.say(c.refusal(protocol.OpAcquire, key))
			p.turn = nil
		}
		if n == nil {
			c.entry(key).queue = nil
		}
	}
}

func (x *wire) newTurn(key string) *turn {
	t := &turn{wire: x, key: key}
	if x.turns == nil {
		x.turns = map[string][]*turn{}
	}
	x.turns[key] = append(x.turns[key], t)
	return t
}

// say does nothing for a nil turn.
func (t *turn) say(text string) {
	if t != nil {
		t.decide(func() string { return text })
	}
}

// decide sends the answer when those before it are sent. Its lease is counted only then (SPEC.md 3.3).
func (t *turn) decide(text func() string) {
	t.text = text
	x := t.wire
	for len(x.turns[t.key]) > 0 && x.turns[t.key][0].text != nil {
		x.send("%s", x.turns[t.key][0].text())
		x.turns[t.key] = x.turns[t.key][1:]
	}
}
