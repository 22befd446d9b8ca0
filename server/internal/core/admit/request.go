package admit

import (
	"cmp"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// Request is a well-formed line with a key, and what is known of its connection.
type Request struct {
	protocol.Request

	Session locktable.Session
	Tag     uint64            // below 1<<62; TagOf finds it in the answer
	Read    locktable.Time    // when the line was read
	Account *accounts.Account // nil: the client may do everything
	Owner   *locktable.Owner  // may be nil
	Pending int               // the connection's acquires and watches without an answer, with this one
}

// Shard admits requests to one shard of the lock table. Its methods must not be called concurrently.
// After each call the caller delivers the changes and effects of the table, and then calls Publish. Then it calls
// Resume, in the same way, for as long as there is an acquire Due.
type Shard struct {
	Table *locktable.Shard
	Mode  contract.Mode // only SetMode changes it

	node *Node

	rulesUnchecked bool // the rules of the accounts have changed, and the waiters were not checked yet
	published      published
	deferrals      deferrals
}

// NewShard returns the admission to a shard of this node, in the mode Serve.
func (n *Node) NewShard(table *locktable.Shard) *Shard {
	s := &Shard{Table: table, Mode: contract.Serve, node: n}
	table.OnStall(s.stalled)
	return s
}

// Acquire admits an acquire, defers it or refuses it; its answer is an effect of the table. It reports false if the
// client is to be redirected: then the table has no effect, and no other answer of the session is pending
// either.
func (s *Shard) Acquire(now locktable.Time, r *Request) (ok bool) {
	if len(s.deferrals.byNonce) > 0 && s.permanentRefusal(r, r.rules()) == 0 {
		s.deferrals.settleNonce(r, locktable.Refused, protocol.CodeSuperseded)
	}
	result := isDeferred
	if s.deferrals.backlogOf(r.Session, r.Key) == nil {
		result = s.acquire(now, r)
	}
	if result == isDeferred {
		s.deferrals.add(r, 0)
	}
	s.limitBacklog(now, r)
	return result != isRedirected
}

// RefuseAcquire answers a malformed acquire at its turn. Of the protocol's part of the request it reads only the key.
func (s *Shard) RefuseAcquire(now locktable.Time, r *Request, code protocol.Code) {
	if s.deferrals.backlogOf(r.Session, r.Key) == nil {
		s.answer(now, r, plain, locktable.Refused, code)
	} else {
		s.deferrals.add(r, code)
	}
	s.limitBacklog(now, r)
}

// outcome is what becomes of an acquire.
type outcome uint8

const (
	isInTable outcome = iota
	isDeferred
	isRedirected
)

func (s *Shard) acquire(now locktable.Time, r *Request) outcome {
	rules := r.rules()
	if code := s.permanentRefusal(r, rules); code != 0 {
		return s.answer(now, r, plain, locktable.Refused, code)
	}
	wait := r.Wait
	if wait > 0 { // the time for which it was held or deferred counts
		wait -= time.Duration(now - r.Read)
		if wait <= 0 {
			if !s.Table.Granted(r.Key, locktable.MakeNonce(r.Nonce)) {
				return s.answer(now, r, plain, locktable.TimedOut, 0)
			}
			wait = protocol.NoQueue // T would hide the grant of an earlier request from its client
		}
	}
	if s.Mode == contract.Redirect {
		return isRedirected
	}
	if code := s.Refusal(); code != 0 {
		return s.answer(now, r, plain, locktable.Refused, code)
	}
	unless, why := s.node.refusalsOfAcquire(r, rules)
	deferred := s.Table.Acquire(now, &locktable.Acquire{
		Session: r.Session, Tag: why.tag(r.Tag), Key: r.Key, Wait: wait, Lease: s.node.leaseOf(r, rules),
		Nonce: locktable.MakeNonce(r.Nonce), Share: r.Share, Value: unescaped(r.Value), Owner: r.Owner,
	}, unless)
	if deferred {
		return isDeferred
	}
	return isInTable
}

func (s *Shard) answer(now locktable.Time, r *Request, why reason, kind locktable.Kind, code protocol.Code) outcome {
	s.Table.Answer(now, &locktable.Acquire{Session: r.Session, Tag: why.tag(r.Tag), Key: r.Key, Owner: r.Owner}, kind, code)
	return isInTable
}

// Watch admits a watch or refuses it; its answer is a sighting of the table. It reports false if the client
// is to be redirected, as Acquire does.
//
// The mode comes before the permissions, so that `forbidden` proves a node that serves. A health check relies on that,
// because it can't know which keys its account may use (SPEC.md 10.5).
func (s *Shard) Watch(now locktable.Time, r *Request) (ok bool) {
	if s.Mode == contract.Redirect {
		return false
	}
	rules := r.rules()
	code := cmp.Or(s.Refusal(), s.permanentRefusal(r, rules))
	if code != 0 {
		s.Table.RefuseWatch(now, r.Session, r.Tag, r.Key, code)
		return true
	}
	w := locktable.Watch{Session: r.Session, Tag: r.Tag, Key: r.Key, Token: r.Token, Wait: r.Wait, Owner: r.Owner}
	s.Table.Watch(now, &w, s.node.refusalsOfWatch(r, rules))
	return true
}

// Changed is the answer to a release, keep, cancel or finish.
type Changed struct {
	Moved bool          // the client is to be redirected
	Code  protocol.Code // of a refusal
	Lease time.Duration // that a keep or finish got
}

// Change does what a release, keep, cancel, finish or untie asks for. No quota and no limit keeps these from their effect.
func (s *Shard) Change(now locktable.Time, r *Request) Changed {
	rules := r.rules()
	code := s.permanentRefusal(r, rules)
	switch {
	case code != 0:
		return Changed{Code: code}
	case s.Mode == contract.Redirect:
		return Changed{Moved: true}
	}
	isEarlyBarrier := r.Op == protocol.OpCancel && s.isBarrierBehindDeferred(r)
	lease, code := s.apply(now, s.keeperOf(r, rules), &r.Request)
	if r.Op == protocol.OpCancel && code == 0 {
		s.deferrals.settleNonce(r, locktable.TimedOut, 0)
		if isEarlyBarrier {
			code = protocol.CodeQueueFull
		}
	}
	return Changed{Code: code, Lease: lease}
}

func unescaped(value []byte) string {
	if len(value) == 0 {
		return ""
	}
	var buf [protocol.MaxValue]byte
	return string(protocol.AppendUnescaped(buf[:0], value))
}
