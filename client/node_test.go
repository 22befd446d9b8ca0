package client

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// node is a small, slow and honest lock server, written from the protocol
// alone: queues in order of arrival, waits, leases, nonces and C, and answers
// for equal keys held back until it is their turn. Several servers can share
// one node, as a cluster with an active that is always reachable.
type node struct {
	mu     sync.Mutex
	keys   map[string]*nodeKey
	nonces map[string]*nodeWaiter // by key and nonce, also granted ones
	spent  map[string]bool
	turns  map[nodeTurn][]*nodeSlot
	grants int

	longest time.Duration // lease; 0 for no limit
}

type nodeKey struct {
	holders  []*nodeWaiter
	queue    []*nodeWaiter
	watchers []func()
}

// holder returns the holder with the token, nil if there is none.
func (k *nodeKey) holder(token uint64) *nodeWaiter {
	for _, h := range k.holders {
		if h.token == token {
			return h
		}
	}
	return nil
}

// fits reports whether w can hold the key beside its holders.
func (k *nodeKey) fits(w *nodeWaiter) bool {
	for _, x := range append([]*nodeWaiter{w}, k.holders...) {
		if len(k.holders)+1 > max(1, int(x.share)) {
			return false
		}
	}
	return true
}

type nodeWaiter struct {
	conn     *sconn // nil while detached
	key      string
	nonce    string
	lease    time.Duration
	share    uint16
	value    string
	record   bool
	endpoint *nodeSlot

	token uint64
	until time.Time
	limit *time.Timer
	end   *time.Timer
}

type nodeTurn struct {
	conn *sconn
	key  string
}

type nodeSlot struct {
	turn nodeTurn
	text string
}

func newNode() *node {
	return &node{
		keys: make(map[string]*nodeKey), nonces: make(map[string]*nodeWaiter),
		spent: make(map[string]bool), turns: make(map[nodeTurn][]*nodeSlot),
	}
}

// held and waiting count what is left at the node.
func (d *node) left() (held, waiting int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, k := range d.keys {
		held += len(k.holders)
		waiting += len(k.queue)
	}
	return held, waiting
}

func (d *node) handle(c *sconn, r request4) {
	d.mu.Lock()
	defer d.mu.Unlock()
	k := d.keys[r.key]
	if k == nil {
		k = &nodeKey{}
		d.keys[r.key] = k
	}
	switch r.op {
	case opA:
		d.acquire(c, k, r)
	case opW:
		d.who(c, k, r)
	case opR, opK, opF:
		h := k.holder(r.token)
		switch {
		case h == nil || !time.Now().Before(h.until) || h.record && r.op == opK:
			c.send("E %v %s not-held", r.op, r.key)
		case r.op == opR:
			c.send("R %s %d", r.key, r.token)
			d.free(k, h)
		case r.op == opF:
			h.record, h.value, h.lease = true, r.value, min(r.lease, d.granted(r.lease)*13/12)
			d.run(k, h)
			c.send("F %s %d %s", r.key, r.token, leaseText(h.lease))
		default:
			h.lease = d.granted(r.lease)
			d.run(k, h)
			c.send("K %s %d %s", r.key, r.token, leaseText(h.lease))
		}
	case opC:
		id := r.key + " " + r.nonce
		w := d.nonces[id]
		d.spent[id] = true
		delete(d.nonces, id)
		switch {
		case w == nil || w.record:
		case w.token != 0:
			d.free(k, w)
		default:
			d.leave(k, w)
			d.answer(w.endpoint, "T "+r.key)
			d.next(k)
		}
		c.send("C %s %s", r.key, r.nonce)
	}
}

func (d *node) acquire(c *sconn, k *nodeKey, r request4) {
	endpoint := &nodeSlot{turn: nodeTurn{c, r.key}}
	d.turns[endpoint.turn] = append(d.turns[endpoint.turn], endpoint)
	id := r.key + " " + r.nonce
	if r.nonce != "" {
		if d.spent[id] {
			d.answer(endpoint, "E A "+r.key+" spent")
			return
		}
		if w := d.nonces[id]; w != nil {
			if w.token != 0 {
				left := max(time.Until(w.until), 0).Truncate(time.Millisecond)
				d.answer(endpoint, fmt.Sprintf("A %s %d %s", w.key, w.token, leaseOrZero(left)))
				return
			}
			if w.endpoint != nil {
				d.answer(w.endpoint, "E A "+r.key+" superseded")
			}
			w.conn, w.endpoint, w.lease, w.share = c, endpoint, r.lease, r.share
			d.limit(k, w, r.wait)
			d.next(k)
			return
		}
	}
	w := &nodeWaiter{conn: c, key: r.key, nonce: r.nonce, lease: r.lease, share: r.share, value: r.value, endpoint: endpoint}
	if r.nonce != "" {
		d.nonces[id] = w
	}
	k.queue = append(k.queue, w)
	if d.next(k); w.token != 0 {
		return
	}
	if r.wait < 0 {
		d.leave(k, w)
		d.spend(w)
		d.answer(endpoint, "T "+r.key)
		return
	}
	d.limit(k, w, r.wait)
}

// who answers at once, or at the next event of the key, which need not be a change.
func (d *node) who(c *sconn, k *nodeKey, r request4) {
	k.watchers = append(k.watchers, func() {
		if len(k.holders) == 0 {
			c.send("E W %s not-held", r.key)
			return
		}
		h := k.holders[0]
		c.send("%s", strings.TrimSuffix(fmt.Sprintf("W %s %d %s %d =%s", r.key, h.token, leaseOrZero(time.Until(h.until).Truncate(time.Millisecond)), len(k.holders), h.value), " ="))
	})
	if same := len(k.holders) == 0 && r.token == 0 || len(k.holders) > 0 && r.token == k.holders[0].token; r.wait < 0 || !same {
		k.tell()
	}
}

func (k *nodeKey) tell() {
	for _, answer := range k.watchers {
		answer()
	}
	k.watchers = nil
}

// extend adds the time of an outage to every lease.
func (d *node) extend(by time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, k := range d.keys {
		for _, h := range k.holders {
			h.lease = time.Until(h.until) + by
			d.run(k, h)
		}
	}
}

func leaseOrZero(d time.Duration) string {
	if d == 0 {
		return "0"
	}
	return leaseText(d)
}

func (d *node) spend(w *nodeWaiter) {
	if w.nonce != "" {
		d.spent[w.key+" "+w.nonce] = true
		delete(d.nonces, w.key+" "+w.nonce)
	}
}

func (d *node) limit(k *nodeKey, w *nodeWaiter, wait time.Duration) {
	if w.limit != nil {
		w.limit.Stop()
	}
	if wait == 0 {
		return
	}
	w.limit = time.AfterFunc(wait, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.leave(k, w) {
			d.spend(w)
			d.answer(w.endpoint, "T "+w.key)
			d.next(k)
		}
	})
}

func (d *node) leave(k *nodeKey, w *nodeWaiter) bool {
	for i, x := range k.queue {
		if x == w {
			k.queue = append(k.queue[:i], k.queue[i+1:]...)
			if w.limit != nil {
				w.limit.Stop()
			}
			return true
		}
	}
	return false
}

func (d *node) grant(k *nodeKey, w *nodeWaiter) {
	w.token = nextToken()
	d.grants++
	k.holders = append(k.holders, w)
	if w.limit != nil {
		w.limit.Stop()
	}
	w.lease = d.granted(w.lease)
	d.run(k, w)
	d.answer(w.endpoint, fmt.Sprintf("A %s %d %s", w.key, w.token, leaseText(w.lease)))
}

// granted is the lease that an acquire or a keep gets.
func (d *node) granted(asked time.Duration) time.Duration {
	if asked == 0 {
		asked = 30 * time.Second
	}
	if d.longest > 0 {
		asked = min(asked, d.longest)
	}
	return asked
}

func (d *node) run(k *nodeKey, w *nodeWaiter) {
	w.until = time.Now().Add(w.lease)
	if w.end != nil {
		w.end.Stop()
	}
	w.end = time.AfterFunc(w.lease, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if k.holder(w.token) == w && !time.Now().Before(w.until) {
			d.free(k, w)
		}
	})
}

// free ends the grant of a holder.
func (d *node) free(k *nodeKey, w *nodeWaiter) {
	d.spend(w)
	w.end.Stop()
	k.holders = slices.DeleteFunc(k.holders, func(h *nodeWaiter) bool { return h == w })
	d.next(k)
}

// next grants the key to the first attached waiters, as many as fit.
func (d *node) next(k *nodeKey) {
	defer k.tell()
	for {
		at := slices.IndexFunc(k.queue, func(w *nodeWaiter) bool { return w.conn != nil })
		if at < 0 || !k.fits(k.queue[at]) {
			return
		}
		w := k.queue[at]
		d.leave(k, w)
		d.grant(k, w)
	}
}

func (d *node) answer(s *nodeSlot, text string) {
	if s == nil {
		return
	}
	s.text = text
	turn := d.turns[s.turn]
	for len(turn) > 0 && turn[0].text != "" {
		s.turn.conn.send("%s", turn[0].text)
		turn = turn[1:]
	}
	if len(turn) == 0 {
		delete(d.turns, s.turn)
		return
	}
	d.turns[s.turn] = turn
}

// drop is told of a connection that ended.
func (d *node) drop(c *sconn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var detached []*nodeKey
	for _, k := range d.keys {
		for i := 0; i < len(k.queue); i++ {
			w := k.queue[i]
			if w.conn != c {
				continue
			}
			detached = append(detached, k)
			if w.nonce == "" {
				d.leave(k, w)
				i--
				continue
			}
			w.conn, w.endpoint = nil, nil
			time.AfterFunc(time.Second, func() {
				d.mu.Lock()
				defer d.mu.Unlock()
				if w.conn == nil && d.leave(k, w) {
					d.spend(w)
				}
			})
		}
	}
	for turn := range d.turns {
		if turn.conn == c {
			delete(d.turns, turn)
		}
	}
	for _, k := range detached {
		d.next(k)
	}
}

// nodeServer is a server of the node.
func (w *world) nodeServer(addr string, d *node, set ...func(s *server)) *server {
	return w.server(addr, d.handle, append(set, func(s *server) { s.ended = d.drop })...)
}
