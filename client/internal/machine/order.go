package machine

import "github.com/stile-lock/stile/protocol"

// order makes the calls for one key reach the server's queue in the order in which they were made
// (SPEC.md 13.17).
//
// A server keeps the order within a connection, and promises none between two. So a call follows the request
// before it on the same connection, or waits for proof that this request has arrived. Each call looks only at the
// one before it, which has done the same.
type order struct {
	chains uint64 // the last number of a chain

	next      *acquire // for the loop in letGoOn
	isLooping bool
}

func (a *acquire) older() *acquire   { return a.keyLink.prev.get() }
func (a *acquire) younger() *acquire { return a.keyLink.next.get() }

func (o *order) leave(a *acquire) {
	younger := a.younger()
	a.keyLink.unlink()
	o.letGoOn(younger)
}

// joinChain gives a pending A the chain of those before it, or a new one.
func (o *order) joinChain(r *request) {
	r.chain = r.queueLink.list.head.item.chain
	if r.chain == 0 {
		o.chains++
		r.chain = o.chains
	}
}

// letGoOn routes a call that waits behind another, which has been sent or has ended. That lets the next one go
// on in turn. There may be 100,000, so this is a loop and no recursion.
func (o *order) letGoOn(a *acquire) {
	if a == nil || a.state != acquireBehind {
		return
	}
	o.next = a
	if o.isLooping {
		return
	}
	o.isLooping = true
	for o.next != nil {
		a = o.next
		o.next = nil
		a.leaveRequest()
		a.route()
	}
	o.isLooping = false
}

// requestAhead returns the request that a must not overtake. That is nil if the call before it has reached the
// queue, or if there is none. mayGo is false while that call has no request out.
func (a *acquire) requestAhead() (ahead *request, mayGo bool) {
	older := a.older()
	switch {
	case older == nil || older.state == acquireConfirming:
		return nil, true
	case older.state != acquireSent || older.request == nil || !older.request.conn.isUsable():
		return nil, false
	case older.several != nil && older.several.isFirst(older) && older.Wait >= 0:
		return nil, false // if the try fails, its call asks again
	case older.request.barrier == barrierPassed:
		return nil, true
	}
	return older.request, true
}

// wouldOvertake reports whether the nonce may have a place before that of the older call, which has taken a
// fresh nonce since.
func (a *acquire) wouldOvertake() bool {
	return a.isKnown && len(a.silent) == 0 && a.older() != nil && a.older().born > a.born
}

// keepOrder is for a call that has a request ahead of it, and would otherwise use wanted, which may be nil.
// isChosen says that the rotation or a redirect wants that address. The call follows, sends a barrier, or
// waits. The result is false if it has no connection to use.
func (a *acquire) keepOrder(ahead *request, wanted *Conn, isChosen bool) bool {
	n := ahead.conn
	fitHere := a.fit(n)
	canLeave := n.speaks(profileResume) && ahead.barrier != barrierRefused
	if a.older().search.wasRefused && a.older().older() == nil && n.speaks(profileResume) {
		// The node may refuse the older call again, and begin to serve just before this one.
		fitHere = fitNot
		wanted = n
	}
	isBetter := wanted != nil && a.fit(wanted) > fitHere
	isElsewhere := wanted != nil && isChosen && !wanted.Address().IsSame(n.Address())
	leaves := canLeave && (isBetter || isElsewhere)
	switch {
	case fitHere != fitNot && !leaves:
		a.send(n)
	case !canLeave:
		a.state = acquireBehind
	case wanted == nil:
		return false
	case n.Pending() >= maxBarriers:
		a.awaitRoom()
	default:
		a.sendBarrier(n)
	}
	return true
}

// barrier owns a C with a nonce that no acquire has. Its answer proves that the earlier requests for the key on
// its connection have taken effect (SPEC.md 3.4).
type barrier struct{ a *acquire }

// barrierResult is what a barrier behind an A has shown.
type barrierResult uint8

const (
	barrierNone barrierResult = iota
	barrierPassed
	barrierRefused
)

func (a *acquire) sendBarrier(n *Conn) {
	r := a.m.newRequest(protocol.OpCancel, a.key, barrier{a})
	r.nonce = a.m.nonces.next()
	n.out = protocol.AppendCancel(n.out, []byte(a.key), r.nonce.bytes())
	n.sent(r)
	a.state = acquireBehind
	a.request = r
}

func (b barrier) answered(r *request, ans *answer) {
	a := b.a
	now := a.m.now
	a.request = nil
	ahead, _ := a.requestAhead()
	if ahead != nil && ahead.conn == r.conn && ahead.place < r.place {
		ahead.barrier = barrierRefused
		if ans.Op == protocol.OpCancel {
			ahead.barrier = barrierPassed
		}
	}
	wasQuick := now < a.deadline && now-a.began < answerGrace/2
	if wasQuick && !a.nonce.isSet() {
		a.history.wholeWaitAt = now
	}
	a.m.order.letGoOn(a)
}

// dropped only takes note. The older call was on the same connection, and lets this one go on when it is sent again.
func (b barrier) dropped(*request, error) { b.a.request = nil }

// removeRelease is for a release that was answered, or lost with its connection.
func (o *order) removeRelease(r *request) {
	r.keyLink.unlink()
	o.letGoOn(r.follower())
}

// follower returns the call that waits for the answer to a release, or nil.
func (r *request) follower() *acquire {
	if !r.hasFollower {
		return nil
	}
	for a := range r.keyState.calls.all() {
		if a.state == acquireBehind && a.request == nil {
			return a
		}
	}
	return nil
}

// followable returns the release at k, or else the youngest before it whose connection serves.
func followable(k *link[request]) *request {
	for k != nil && (!k.item.conn.isUsable() || k.item.conn.endpoint.home.isSpare) {
		k = k.prev
	}
	return k.get()
}

// followRelease sends the acquire behind the youngest release of its key, or lets it wait for the answer if that
// connection is full. On another connection it could arrive first, and be refused by the client's own lock. The
// result is false if there is no release to follow.
func (a *acquire) followRelease() bool {
	r := followable(a.keyState.releases.tail)
	switch {
	case r == nil || r.conn.endpoint.home.conn == nil || a.search.tried.has(r.conn.endpoint.home.conn):
		return false
	case !r.conn.pending.hasRoom():
		a.state = acquireBehind
		r.hasFollower = true
	case a.fit(r.conn) == fitWell:
		a.send(r.conn)
	default:
		return false
	}
	return true
}
