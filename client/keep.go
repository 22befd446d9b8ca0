package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// keep is one Keep under way: K lines are sent, one at a time, until one is
// answered or the lease has ended. Guarded by Client.mu, apart from ch.
type keep struct {
	lock      *Lock
	lease     time.Duration
	check     bool  // it only asks whether the lock is held: by W, or by K with what is left
	renews    bool  // it asks for Lock.asked, as that is when its turn comes
	setsAsked bool  // its lease applies to later renewals, too
	failed    idSet // connections that have not served it in this round
	// With a record, which is escaped, it is an F for the time that is left until then.
	record []byte
	until  time.Time

	req  *request
	sent time.Time // the last copy: the next comes 200 ms later or more

	target *endpoint
	dials  int

	ended   bool // err is set
	err     error
	outcome Outcome
	lost    bool
	strays  bool          // a server may still read one of its copies
	ch      chan struct{} // wakes the caller; room for one
}

// Keep makes the lease end after lease from now, which may be sooner than
// before. In whole milliseconds; 0 asks for as much as was granted last. The
// server may grant less. On success [Lock.Expires] tells the new end, and
// later renewals ask for the new lease.
//
// It goes on, over any connection, until an answer comes, ctx ends, or the
// lease has ended. The errors: [ErrLeaseLost] when the lease has ended by the
// client's clock or the server does not know the lock any more, and then the
// lock's context has ended too; [ErrNotHeld] after a release;
// [errors.ErrUnsupported] when no server speaks it; [ErrInvalid],
// [ErrClosed], a [*ServerError], or the context's error, after which the
// lease may have been changed all the same. Expires allows for that; and
// [Error.Addrs] says what became of each address.
func (l *Lock) Keep(ctx context.Context, lease time.Duration) error {
	if l.resumed() {
		return l.claim.keep(ctx, lease)
	}
	return l.send(ctx, &keep{lease: lease, setsAsked: lease > 0})
}

// send sends k until it has ended.
func (l *Lock) send(ctx context.Context, k *keep) error {
	c, lease := l.c, k.lease
	if err := checkDuration("the lease", lease); err != nil {
		return &Error{Op: "keep", Key: l.key, Outcome: DidNotHappen, Err: err}
	}
	if ctx.Err() != nil {
		return l.unsentKeep(ctx)
	}
	c.mu.Lock()
	if l.keepTurn == nil {
		l.keepTurn = make(chan struct{}, 1)
	}
	c.mu.Unlock()
	select {
	case l.keepTurn <- struct{}{}:
		defer func() { <-l.keepTurn }()
	case <-ctx.Done():
		return l.unsentKeep(ctx)
	}

	c.mu.Lock()
	if k.renews {
		lease = l.asked
	}
	if lease = lease.Truncate(time.Millisecond); lease == 0 {
		lease = l.lease
	}
	k.lock, k.lease, k.ch = l, lease, make(chan struct{}, 1)
	if c.closed {
		k.finish(ErrClosed, DidNotHappen)
	} else if k.check && !l.origin.dead {
		k.finish(nil, Happened) // a keep has succeeded meanwhile
	} else {
		c.keeps[k] = struct{}{}
	}
	k.again()
	c.mu.Unlock()

	var addrs []AddrError
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		select {
		case <-k.ch:
		case <-timer.C:
		case <-ctx.Done():
		}
		c.mu.Lock()
		now := time.Now()
		if !k.ended && ctx.Err() != nil {
			k.finish(l.withRefusal(contextError(ctx)), k.unsure())
			addrs = c.addrErrors(nil)
		}
		next := k.step(now)
		c.mu.Unlock()
		if next < 0 {
			break
		}
		timer.Reset(next)
	}
	if k.err == nil {
		return nil
	}
	return &Error{Op: "keep", Key: l.key, Outcome: k.outcome, Err: k.err, Addrs: addrs}
}

// unsentKeep returns the error of a keep whose context has ended before its turn.
func (l *Lock) unsentKeep(ctx context.Context) error {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	return &Error{Op: "keep", Key: l.key, Outcome: DidNotHappen, Err: l.withRefusal(contextError(ctx)), Addrs: l.c.addrErrors(nil)}
}

// step does what can be done now, and returns when to look again: below 0
// when the keep is over.
func (k *keep) step(now time.Time) time.Duration {
	l := k.lock
	if k.ended {
		return -1
	}
	if l.check(now); l.state != lockHeld {
		err := l.cause
		if err == ErrReleased || err == ErrDetached {
			err = fmt.Errorf("%w: %w", ErrNotHeld, err)
		}
		k.finish(err, k.unsure())
		return -1
	}
	left := l.expires.Sub(now)
	if k.req != nil && !k.req.conn.silence.silent {
		return left
	}
	if pause := k.sent.Add(resendEvery).Sub(now); pause > 0 {
		return min(left, pause)
	}
	n := k.choose(now)
	if n == nil {
		if k.ended {
			return -1
		}
		return min(left, resendEvery)
	}
	if k.req != nil {
		k.forget() // the one on the silent connection may still be read
	}
	k.write(n, now)
	return l.expires.Sub(now)
}

// write sends one copy.
func (k *keep) write(n *conn, now time.Time) {
	l := k.lock
	r := l.c.free.request()
	r.key, r.token, r.owner = l.key, l.token, k
	switch {
	case k.record != nil:
		r.op = opF
		n.out = protocol.AppendFinish(n.out, []byte(l.key), l.token, max(roundUp(k.until.Sub(now)), time.Millisecond), k.record)
	case k.check && n.value:
		r.op = opW
		n.out = protocol.AppendWho(n.out, []byte(l.key), 0, protocol.NoQueue)
	default:
		r.op = opK
		if k.check {
			k.lease = roundUp(l.expires.Sub(now))
		}
		n.out = protocol.AppendKeep(n.out, []byte(l.key), l.token, k.lease)
	}
	n.sent(r, now)
	k.req, k.sent = r, now
	l.latestKeep = k
	if r.op == opK && !l.adopting {
		l.lowerCount(now.Add(counted(k.lease)), now) // the server may read it at any time from now on
	}
}

// choose finds a connection, or asks for one.
func (k *keep) choose(now time.Time) *conn {
	l, c := k.lock, k.lock.c
	can := keepPeer
	if k.record != nil {
		can = valuePeer
		for _, s := range c.endpoints {
			if s.conn.usable() {
				s.conn.mayLearnValue(now, time.Time{})
			}
		}
	}
	if s := k.target; s != nil && !s.removed {
		if s.conn.usable() && can(s.conn) {
			k.target = nil
			return s.conn
		}
		if s.trying {
			return nil
		}
	}
	k.target = nil
	if n := c.pickInTurn(l.origin, &k.failed, can, now); n != nil {
		return n
	}
	if k.record == nil && c.pickOther(nil, nil, anyPeer) != nil {
		k.finish(fmt.Errorf("%w: the server does not speak keep", errors.ErrUnsupported), k.unsure())
		return nil
	}
	for range c.endpoints {
		s := c.endpoints[(c.cursor+k.dials)%len(c.endpoints)]
		k.dials++
		if s.conn == nil && !s.trying {
			s.demand(now)
			break
		}
	}
	return nil
}

func (k *keep) unsure() Outcome {
	if k.req != nil || k.lost {
		return MayHaveHappened
	}
	return DidNotHappen
}

func (k *keep) finish(err error, outcome Outcome) {
	if k.ended {
		return
	}
	k.ended, k.err, k.outcome = true, err, outcome
	delete(k.lock.c.keeps, k)
	if k.req != nil {
		k.forget()
	}
	k.lock.planRenewalAnew()
	k.again()
}

// forget allows for the pending copy, whose answer nobody waits for any more. A server may read
// that copy after a later keep, so its lease caps all later counts (SPEC.md 13.11).
func (k *keep) forget() {
	if k.req.op == opK {
		k.strays = true
		k.lock.keepLeast = capped(k.lease, k.lock.keepLeast)
	}
}

// again wakes the caller.
func (k *keep) again() {
	select {
	case k.ch <- struct{}{}:
	default:
	}
}

func (k *keep) answered(r *request, a *protocol.Answer, now time.Time) {
	l, c := k.lock, k.lock.c
	if r != k.req && a.Op != r.op {
		return // the later one decides
	}
	if r == k.req {
		k.req = nil
	}
	switch {
	case a.Op == opF:
		k.finish(nil, Happened)
	case a.Op == opW && !showsGrant(a, l.token), a.Code == protocol.CodeNotHeld:
		l.revoke(ErrLeaseLost)
		k.finish(ErrLeaseLost, DidNotHappen)
	case a.Op == r.op:
		k.good(r, a, now)
	case a.Op == protocol.OpMoved:
		s, err := c.follow(r.conn, a.Addr, now)
		k.failed.add(r.conn.id)
		if err == nil {
			k.target = s
			if s.conn == nil {
				s.demand(now)
			}
		}
		k.again()
	case a.Code == protocol.CodeNoActive, a.Code == protocol.CodeStopping, a.Code == protocol.CodeLimit, a.Code == protocol.CodeQueueFull:
		k.failed.add(r.conn.id)
		k.again()
	case a.Code == protocol.CodeForbidden:
		l.forbidden = serverError(a)
		k.finish(l.forbidden, outcomeOfCode(a.Code))
	case a.Code == protocol.CodeUnknownOp && r.op == opW:
		r.conn.lacksValues(r, now)
		k.again()
	case a.Code == protocol.CodeUnknownOp:
		k.finish(fmt.Errorf("%w: the server does not speak keep", errors.ErrUnsupported), k.unsure())
	default:
		k.finish(serverError(a), outcomeOfCode(a.Code))
	}
}

// good takes the new lease over, also when the caller has gone. But the lease in the answer to an
// earlier keep may have been replaced, and a lock that is lost stays lost (SPEC.md 13.11).
func (k *keep) good(r *request, a *protocol.Answer, now time.Time) {
	l := k.lock
	if k != l.latestKeep {
		return
	}
	l.forbidden, l.confirmed = nil, now.Sub(l.granted)
	l.check(now)
	switch {
	case l.state != lockHeld:
		k.finish(l.cause, Happened)
	case k.check:
		k.checked(r, a, now)
	default:
		k.renewed(r, a, now)
	}
}

func (k *keep) renewed(r *request, a *protocol.Answer, now time.Time) {
	l := k.lock
	l.adopting, l.origin = false, r.conn
	l.lease = a.Lease
	if k.setsAsked {
		l.asked = k.lease
	}
	if k.strays && k.lease == 0 { // only the answer tells what such a copy asks for
		l.keepLeast = capped(a.Lease, l.keepLeast)
	}
	l.setExpires(l.countFrom(r.sent), now)
	k.finish(l.cause, Happened)
}

func (k *keep) dropped(r *request, _ error, _ time.Time) {
	if k.ended || r != k.req {
		return
	}
	k.forget()
	k.req = nil
	k.lost = true
	k.again()
}
