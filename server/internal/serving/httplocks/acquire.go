package httplocks

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"time"

	"github.com/stile-lock/stile/protocol"
)

const (
	// repeatWithin is how long an acquire with an Idempotency-Key stays in the queue after its request has
	// ended. A detached waiter would be passed over (SPEC.md 9.6), also between two requests.
	repeatWithin = time.Second
	// heldFor is how long a node may hold a request while no node is active (SPEC.md 12.3).
	heldFor = 3 * time.Second
	// cancelFor is how long the cancel of an acquire is sent again (SPEC.md 13.6).
	cancelFor = 5 * time.Second
)

var errPollOver = errors.New("the caller wants a response now")

// acquire is the state of a POST.
type acquire struct {
	*call
	until time.Time // the end of the wait
	nonce []byte
	spare []byte // replaces a nonce that is spent; nil after that
	// unsettled: a request with the nonce may have had an effect that no response tells.
	unsettled bool
}

func (c *call) acquire() {
	// After a pause, this node may read a request that its caller has long repeated elsewhere. The nonce may be forgotten by
	// now (SPEC.md 9.7), so the request would take a lock that nobody releases. net/http notices the hang-up too late for that.
	if hasHungUp(connOf(c.r)) {
		c.fail(problemOf(protocol.CodeStopping, ""))
		return
	}
	q := &acquire{call: c, until: time.Now().Add(c.wait)}
	ctx, end := c.waiting()
	defer end()
	if c.polls() {
		var cancel func()
		ctx, cancel = context.WithDeadlineCause(ctx, c.received.Add(c.poll), errPollOver)
		defer cancel()
	}
	var g grant
	p := q.chooseNonce()
	if p == nil {
		g, p = q.obtain(ctx)
	} else {
		p = c.ifAllowed(ctx, p)
	}
	switch {
	case p == nil && c.isAwaited() && c.respond(g):
		return
	case p == nil: // the caller has hung up
		q.unsettled = true
		c.fail(problemOf(protocol.CodeStopping, ""))
	case p.code == protocol.CodeNoActive && errors.Is(context.Cause(ctx), errPollOver):
		writeJSON(c.w, http.StatusAccepted, "application/json", struct {
			Wait float64 `json:"wait"` // what is left
			subject
		}{seconds(max(time.Until(q.until), 0)), c.subject()})
	default:
		c.fail(unlessRevoked(ctx, p))
	}
	// Nobody else knows this nonce, so nobody could ever ask for the grant or release it.
	if c.idempotencyKey == nil && q.unsettled {
		c.pool.later(q.cancel)
	}
}

// isAwaited reports whether the caller is still there. The kernel knows of a hang-up before net/http does.
func (c *call) isAwaited() bool { return c.r.Context().Err() == nil && !hasHungUp(connOf(c.r)) }

func (q *acquire) chooseNonce() *problem {
	if q.idempotencyKey == nil {
		q.nonce, q.spare = []byte(rand.Text()), []byte(rand.Text())
		return nil
	}
	q.nonce, q.spare = noncesOf(q.idempotencyKey, q.share)
	_, replaced := q.cfg.Node.Asked(q.key, q.spare)
	if replaced {
		q.nonce, q.spare = q.spare, nil
	}
	if p := q.otherShare(); p != nil {
		return p
	}
	p, _ := q.otherValue()
	return p
}

// send asks for the key, or confirms the grant with a token other than 0 by renewing it. With an
// Idempotency-Key it asks again instead, which tells what is left: the caller may have got that grant
// from another node and renewed it for longer, which a renewal from here would cut short.
func (q *acquire) send(ctx context.Context, wait time.Duration, token uint64) (answer, *problem) {
	r := protocol.Request{Op: protocol.OpAcquire, Key: q.key, Wait: wait, Lease: q.lease, Nonce: q.nonce, Share: q.share, Value: q.value}
	var linger time.Duration
	if q.idempotencyKey != nil {
		linger = repeatWithin
	} else if token != 0 {
		r = protocol.Request{Op: protocol.OpKeep, Key: q.key, Token: token, Lease: q.lease}
	}
	a, p := q.pool.ask(ctx, q.caller, r, linger)
	q.unsettled = q.unsettled || a.repeated
	return a, p
}

// obtain asks until it has a grant whose lease it knows, or a reason why there is none. An answer may have
// been on its way for long (SPEC.md 13.11), so a grant that is not recent is confirmed.
func (q *acquire) obtain(ctx context.Context) (grant, *problem) {
	var first answer // of the grant that is confirmed
	var confirming time.Time
	wait := cmp.Or(q.wait, protocol.NoQueue)
	for ; ; wait = waitUntil(q.until) {
		_, decided, changed := q.cfg.Node.Route()
		a, p := q.send(ctx, wait, first.Token)
		switch {
		case a.Op == protocol.OpTimeout:
			perhapsHeld := wait > 0 && time.Since(a.sent) < heldFor
			q.unsettled = q.unsettled && wait > 0 // only a T without a wait settles earlier requests (SPEC.md 13.6)
			p = q.timedOut(ctx, perhapsHeld, func() bool { return !decided || a.repeated || isClosed(changed) })
		case p != nil:
			p = q.refused(ctx, p)
		case a.Token != first.Token:
			p = q.othersGrant(ctx, &a)
		}
		if p != nil {
			return grant{}, p
		} else if a.Token == 0 {
			first = answer{}
			continue
		}
		q.unsettled = true
		age := time.Since(a.from)
		confirms := a.Token == first.Token
		switch {
		case age <= recent(a.Lease) && a.Lease > 0:
			return q.grantOf(&a, a.Lease), nil
		case !confirms:
			first, confirming = a, time.Now()
		case a.Lease-age >= time.Millisecond:
			return q.grantOf(&a, a.Lease-age), nil
		case time.Since(confirming) > heldFor:
			return grant{}, problemOf(protocol.CodeNoActive, tooSlow)
		default:
			time.Sleep(firstPause) // until the node has ended the grant
		}
	}
}

// timedOut returns the problem for a T, or nil to try once more. A node that holds a request while no node
// is active answers T too, although the key may be free, or granted to an earlier copy (SPEC.md 13.7).
func (q *acquire) timedOut(ctx context.Context, perhapsHeld bool, roleMoved func() bool) *problem {
	h, failed := q.holder(ctx, protocol.NoQueue)
	free := failed == nil && h == nil
	switch {
	case !perhapsHeld:
	case failed != nil && (failed.code == protocol.CodeNoActive || failed.code == protocol.CodeStopping):
		return failed
	case q.spare != nil && (free || roleMoved()):
		q.until, q.unsettled = time.Now(), true
		return nil
	}
	p := &problem{Title: "Conflict", Status: http.StatusConflict, Code: "timeout", Detail: "others hold the key or wait for it: give a longer wait"}
	if failed == nil {
		p.Holder = &h
	}
	if h != nil && h.Holding != nil {
		p.Detail += " (" + h.text + ")"
		if q.mayBeRetryOf(h) {
			p.Detail += mayBeOwnGrant
		}
	}
	return p
}

// mayBeRetryOf reports whether the holder can be an earlier attempt of this request. A retry with an Idempotency-Key
// would have got that attempt's grant.
func (q *acquire) mayBeRetryOf(h *holder) bool {
	return q.idempotencyKey == nil && h.By == q.caller.name && q.hasValueOf(h)
}

// mayBeOwnGrant is for a caller that has not got the response to an earlier attempt. Only the caller can tell whether
// the grant is its own: all programs of a machine have the same name by default.
const mayBeOwnGrant = ". If an earlier attempt of yours got no response, it may be the holder. By default, all callers of a machine " +
	"have the same name. Only if the holder's name or value is yours alone, release it with DELETE and the holder's token. " +
	"To make retries safe, send each attempt with the same Idempotency-Key"

// refused returns the problem for a refusal, or nil to go on with the spare nonce: if this request has
// spent its nonce itself, the caller has not seen how that ended (SPEC.md 13.7). But a caller with an
// Idempotency-Key may have repeated the request elsewhere, and released the lock. Only that caller knows.
func (q *acquire) refused(ctx context.Context, p *problem) *problem {
	over := p.code == protocol.CodeSpent || p.code == protocol.CodeNotHeld
	spentHere := over && (q.unsettled || q.idempotencyKey == nil)
	switch {
	case spentHere && q.idempotencyKey != nil && !q.mayBeUndone():
		return problemOf(protocol.CodeNoActive, "the acquire ended while this node could not reach the active node: repeat the request, and use a new Idempotency-Key if that gets 409 spent")
	case spentHere && q.spare != nil:
		q.nonce, q.spare = q.spare, nil
		q.unsettled = false
		return nil
	case spentHere && q.idempotencyKey == nil:
		return problemOf(protocol.CodeNoActive, tooSlow)
	case p.code == protocol.CodeLimit && q.lingersElsewhere():
		time.Sleep(4 * firstPause)
		return nil
	case p.code == protocol.CodeUnknown: // SPEC.md 5.4
		q.unsettled = true
	case p.Status == http.StatusConflict:
		h, failed := q.holder(ctx, protocol.NoQueue)
		if failed == nil {
			p.Holder = &h
		}
	}
	return p
}

// mayBeUndone reports whether a failover can have spent the nonce without a grant that anybody got: that takes a wait
// that is over (SPEC.md 6.6), in a request too young for its caller to have moved on.
func (q *acquire) mayBeUndone() bool {
	return waitUntil(q.until) == protocol.NoQueue && time.Since(q.received) < retryFor
}

// lingersElsewhere reports whether the caller's previous request may still have the connection that this
// one lacks. It must follow at once when that ends, or the caller would be passed over.
func (q *acquire) lingersElsewhere() bool {
	_, live := q.cfg.Node.Asked(q.key, q.nonce)
	return live && time.Since(q.received) < 2*repeatWithin
}

func (q *acquire) cancel() {
	ctx, cancel := context.WithTimeout(context.Background(), cancelFor)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(longestPause) {
		_, p := q.ask(ctx, protocol.Request{Op: protocol.OpCancel, Nonce: q.nonce})
		if p == nil || q.pool.running.Err() != nil {
			return
		}
	}
}
