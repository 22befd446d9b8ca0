package machine

import "github.com/stile-lock/stile/protocol"

// A server may close a connection with more than 1,024 unanswered requests (SPEC.md 3.6). Acquires and their
// barriers stop earlier than other requests, so that a release finds room behind those that wait for it.
const (
	MaxPending  = 1000
	maxBarriers = 950
	maxWaiting  = 900
)

// request is one line that was sent and is not yet answered.
type request struct {
	conn  *Conn
	op    protocol.Op
	key   string
	token uint64 // of R, K and F; for an abandoned A, the grant that its call got elsewhere
	nonce nonce  // of A and C
	sent  Time
	place uint64 // in the order of its connection, from 1
	owner owner  // nil if nobody wants to know what becomes of it

	// These are for an A.
	deadline  Time   // of its limit on waiting
	chain     uint64 // see position
	movedFrom position
	barrier   barrierResult

	keyState    *keyState // of an A, a W, and a request that the next acquire of its key follows (order.go)
	keyLink     link[request]
	hasFollower bool

	link      link[request] // in pending.all, or among the free requests
	queueLink link[request]
}

// owner hears what became of a request. One of its methods is called, once, and must not keep r.
type owner interface {
	answered(r *request, ans *answer)
	dropped(r *request, reason error)
}

// newRequest reuses a request if it can.
func (m *Machine) newRequest(op protocol.Op, key string, owner owner) *request {
	if m.freeRequests.len == 0 {
		return &request{op: op, key: key, owner: owner}
	}
	r := m.freeRequests.pop()
	*r = request{op: op, key: key, owner: owner}
	return r
}

func (m *Machine) freeRequest(r *request) {
	if r.keyState != nil {
		m.keys.touch(r.keyState)
	}
	r.owner = nil
	m.freeRequests.pushFront(&r.link, r)
}

// pending has the unanswered requests of one connection. A server answers requests with the same op and key
// in their order, and all others in any order (SPEC.md 3.2).
type pending struct {
	all    list[request]
	places uint64
	// Acquires and queries may wait for long, so they have a queue in the state of their key. Servers answer all other
	// requests at once, so such an answer nearly always belongs to the first of these.
	others queue
}

type queue struct {
	list[request]
	// lastDeadline is the latest of all acquires that stood in the queue since it was last empty.
	lastDeadline Time
	// movedFrom is that of the last acquire if all were moved from one chain. Otherwise its chain is 0.
	movedFrom position
}

// hasRoom reports whether another acquire may be sent.
func (p *pending) hasRoom() bool { return p.all.len < maxWaiting }

// oldestPending returns the request that an answer for op and key belongs to, or nil.
func (n *Conn) oldestPending(op protocol.Op, key []byte) *request {
	fits := func(r *request) bool { return r != nil && r.op == op && r.key == string(key) }
	first := n.pending.all.head.get()
	if fits(first) {
		return first
	}
	q := n.m.keys.of[string(key)].queueOn(n, op)
	if q != nil {
		return q.head.item
	}
	k := n.pending.others.head
	for k != nil && !fits(k.item) {
		k = k.next
	}
	return k.get()
}

func (p *pending) push(r *request) {
	p.places++
	r.place = p.places
	p.all.push(&r.link, r)
	q := &p.others
	if r.keyState != nil && (r.op == protocol.OpAcquire || r.op == protocol.OpWho) {
		q = r.keyState.queueFor(r)
	}
	if q.len == 0 || q.movedFrom.chain == r.movedFrom.chain {
		q.movedFrom = r.movedFrom
	} else {
		q.movedFrom = position{}
	}
	q.lastDeadline = max(q.lastDeadline, r.deadline)
	q.push(&r.queueLink, r)
}

func (r *request) endPending() {
	r.link.unlink()
	r.queueLink.unlink()
}
