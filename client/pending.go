package client

import (
	"time"

	"github.com/stile-lock/stile/protocol"
)

const (
	opA = protocol.OpAcquire
	opR = protocol.OpRelease
	opK = protocol.OpKeep
	opC = protocol.OpCancel
	opP = protocol.OpPing
	opH = protocol.OpHello
	opW = protocol.OpWho
	opF = protocol.OpFinish
)

// request is one line that was sent and not yet answered.
type request struct {
	conn  *conn
	op    protocol.Op
	key   string
	token uint64 // R, K, F; for an abandoned A, the grant that its call got elsewhere
	nonce nonce  // A, C
	sent  time.Time
	order uint64 // its place in the order of its connection, from 1

	// owner is told what became of it; nil if nobody wants to know.
	owner owner

	// deadline (A) is when its own limit ends; zero for no limit.
	deadline time.Time

	// chain (A) is shared by acquires of a key that were pending behind each other.
	// Only their order says who is first in the server's queue (SPEC.md 9.9).
	// It is 0 for other requests.
	chain uint64

	// from and fromOrder (A) are the chain that the acquire was moved
	// from together with its nonce, and its place there; 0 for none.
	from, fromOrder uint64

	// reached (A): a barrier behind it was answered, so it has taken effect.
	// barrierFailed: the barrier was refused.
	reached, barrierFailed bool

	// earlier and later (R) are the client's other unanswered releases of the key.
	// followed: an acquire waits for this one's answer.
	earlier, later *request
	followed       bool

	queue      *pendingQueue
	behind     *request // the next in it
	prev, next *request // all of the connection, in order
}

// askedTwice reports whether an acquire's nonce was sent elsewhere, too, so that
// the grant may be known.
func (r *request) askedTwice() bool {
	switch a := r.owner.(type) {
	case *acquire:
		return r != a.req
	case *abandoned:
		return true
	}
	return false
}

// owner is told, with Client.mu held, what became of a request. Either method
// is called, once; r is invalid when it returns.
type owner interface {
	answered(r *request, a *protocol.Answer, now time.Time)
	dropped(r *request, reason error, now time.Time)
}

// pending holds the unanswered requests of a connection. Answers for the same op and key
// come in the order of the requests.
type pending struct {
	// acquires and watches have a queue for each key, since these may wait for long.
	acquires, watches map[string]*pendingQueue
	// others has all other requests. Servers answer them at once, so an answer nearly
	// always belongs to the head.
	others pendingQueue

	first, last *request // of all requests; they move on in this order when the connection drops
	count       int
	orders      uint64
	free        *pendingQueue // empty queues, for reuse
}

type pendingQueue struct {
	head, tail *request
	next       *pendingQueue // in pending.free

	// unlimited and latest bound the limits of all acquires that stood in the
	// queue since it was last empty.
	unlimited bool
	latest    time.Time

	// onlyFrom is the one old chain that every acquire in the queue
	// was moved from with its nonce, and fromOrder the last one's place
	// there. 0 if there is no such chain.
	onlyFrom, fromOrder uint64
}

// hasRoom reports whether another acquire may be sent.
func (p *pending) hasRoom() bool { return p.count < acquiresTop }

// oldest returns the request that an answer for op and key belongs to.
func (p *pending) oldest(op protocol.Op, key []byte) *request {
	// Most answers come in the order of the requests.
	if r := p.first; r != nil && r.op == op && r.key == string(key) {
		return r
	}
	if op == opA || op == opW {
		if q := (*p.queues(op))[string(key)]; q != nil {
			return q.head
		}
		return nil
	}
	r := p.others.head
	for r != nil && (r.op != op || r.key != string(key)) {
		r = r.behind
	}
	return r
}

func (p *pending) push(r *request) {
	p.orders++
	r.order = p.orders
	p.count++
	r.prev, r.next = p.last, nil
	if p.last == nil {
		p.first = r
	} else {
		p.last.next = r
	}
	p.last = r

	q := &p.others
	if r.op == opA || r.op == opW {
		q = p.queueFor(r)
	}
	if q.head == nil {
		q.head = r
	} else {
		q.tail.behind = r
	}
	q.tail, r.queue = r, q
}

func (p *pending) queues(op protocol.Op) *map[string]*pendingQueue {
	if op == opW {
		return &p.watches
	}
	return &p.acquires
}

// queueFor returns the queue that an A or a W joins, and notes its limit and origin there.
func (p *pending) queueFor(r *request) *pendingQueue {
	queues := p.queues(r.op)
	q := (*queues)[r.key]
	if q == nil {
		if q = p.free; q != nil {
			p.free = q.next
		} else {
			q = new(pendingQueue)
		}
		*q = pendingQueue{onlyFrom: r.from}
		if *queues == nil {
			*queues = make(map[string]*pendingQueue)
		}
		(*queues)[r.key] = q
	}
	if q.onlyFrom != r.from {
		q.onlyFrom = 0
	}
	q.fromOrder = r.fromOrder
	if r.deadline.IsZero() {
		q.unlimited = true
	} else if r.deadline.After(q.latest) {
		q.latest = r.deadline
	}
	return q
}

func (q *pendingQueue) remove(r *request) {
	var before *request
	link := &q.head
	for *link != r {
		before = *link
		link = &before.behind
	}
	if *link = r.behind; q.tail == r {
		q.tail = before
	}
}

// pop removes a request that oldest returned.
func (p *pending) pop(r *request) {
	q := r.queue
	if q.remove(r); q.head == nil && q != &p.others {
		delete(*p.queues(r.op), r.key)
		q.next, p.free = p.free, q
	}
	r.behind = nil
	p.count--
	if r.prev == nil {
		p.first = r.next
	} else {
		r.prev.next = r.next
	}
	if r.next == nil {
		p.last = r.prev
	} else {
		r.next.prev = r.prev
	}
	r.prev, r.next = nil, nil
}

// takeAll empties the table and returns the oldest request; the others hang
// on it in order, by next.
func (p *pending) takeAll() *request {
	first := p.first
	*p = pending{orders: p.orders}
	return first
}
