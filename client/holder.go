package client

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// watchWait ends a W whose caller has gone.
const watchWait = 30 * time.Second

// Holder is who held a key when the server answered.
type Holder struct {
	// Token is that of the grant; of several holders, that of the oldest.
	Token uint64
	// Value is what its acquire gave as [Value], or the record of [Client.RunOnce]; "" for none.
	Value string
	// Left is what was left of its lease.
	Left time.Duration
	// Holders is how many held the key: more than 1 only with [Share] or [Shared].
	Holders int

	// By is the holder's [Name], or "" if the server doesn't know it. A client can give itself any
	// name. Older servers tell neither By, nor HeldFor, nor Waiting.
	By string
	// HeldFor is how long it had held the key.
	HeldFor time.Duration
	// Waiting is how many acquires waited for the key.
	Waiting int
}

// Holder returns who holds key, or nil if it is free. It tells what was true a
// moment ago, and is no substitute for holding the lock.
//
// It looks for a server as [Client.Acquire] does, and has the same errors but
// [ErrTimeout]. Servers without the profile "value" give [errors.ErrUnsupported].
func (c *Client) Holder(ctx context.Context, key string) (*Holder, error) {
	return c.who(ctx, key, &question{wait: protocol.NoQueue})
}

// Watch yields the present holder of key, and then each change: nil stands for a
// free key. It may miss holders that came and went, and never yields one twice in a
// row. With [Client.Lead] and [Value], it follows the leader's address:
//
//	for leader, err := range c.Watch(ctx, "scheduler") {
//		...
//	}
//
// It goes on through outages of any length, and waits for a cluster that has no
// values yet. It reports both to the [Logger]. An error is the last thing that it
// yields: that of the context, [ErrClosed], [ErrBadKey], [ErrForbidden],
// [errors.ErrUnsupported] from a single server without values, or one that a
// refused secret caused.
func (c *Client) Watch(ctx context.Context, key string) iter.Seq2[*Holder, error] {
	return func(yield func(*Holder, error) bool) {
		q := question{wait: protocol.NoQueue}
		var warning valuesWarning
		for failures := 0; ; {
			h, err := c.who(ctx, key, &q)
			if err != nil && (ctx.Err() != nil || lasting(err) || refusesSecret(err)) {
				yield(nil, err)
				return
			}
			if err != nil {
				if !warning.repeats(err) {
					c.cfg.log.Warn("stile: cannot watch, will try again", "key", key, "reason", err)
				}
				c.pause(ctx, min(leadPauseMin<<min(failures, 5), beatEvery))
				failures++
				continue
			}
			var token uint64
			if failures = 0; h != nil {
				token = h.Token
			}
			if (q.wait < 0 || token != q.after) && !yield(h, nil) {
				return
			}
			q = question{after: token, wait: watchWait}
		}
	}
}

// refusesSecret reports whether the active server, or every address, has refused the secret.
func refusesSecret(err error) bool {
	refused := func(err error) bool {
		e, ok := errors.AsType[*ServerError](err)
		return ok && e.Code == protocol.CodeUnauthorized
	}
	e, _ := errors.AsType[*Error](err)
	for _, a := range e.Addrs {
		if !refused(a.Err) {
			return false
		}
	}
	return len(e.Addrs) > 0 || refused(err)
}

// question makes a call a W. That looks for a server like an acquire without a limit, but
// has no nonce and no order (SPEC.md 13.20).
type question struct {
	after  uint64
	wait   time.Duration
	holder *Holder // the answer
	named  bool    // the answer has the fields of SPEC.md 4.9
}

func (c *Client) who(ctx context.Context, key string, q *question) (*Holder, error) {
	_, err := c.acquire(ctx, key, params{question: q})
	if e, ok := errors.AsType[*Error](err); ok {
		e.Op, e.Outcome = "holder", DidNotHappen
	}
	return q.holder, err
}

func (a *acquire) sendQuestion(n *conn, now time.Time) {
	a.req = a.c.free.request()
	a.req.op = opW
	a.req.key = a.key
	a.req.owner = a
	n.out = protocol.AppendWho(n.out, []byte(a.key), a.question.after, a.question.wait)
	n.sent(a.req, now)
}

func holderOf(ans *protocol.Answer, line []byte) (_ *Holder, named bool) {
	h, named := protocol.ParseHolding(line)
	return &Holder{
		Token: ans.Token, Value: string(protocol.AppendUnescaped(nil, ans.Value)), Left: ans.Lease, Holders: ans.Holders,
		By: h.By, HeldFor: h.HeldFor, Waiting: h.Waiting,
	}, named
}
