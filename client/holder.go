package client

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"log/slog"
	"strings"
	"time"

	"github.com/stile-lock/stile/client/internal/machine"
	"github.com/stile-lock/stile/protocol"
)

// watchWait ends a W whose caller has gone.
const watchWait = 30 * time.Second

// The pause of a watch after a failure doubles from the first of these to the second (SPEC.md 13.20).
const (
	watchPauseMin = 100 * time.Millisecond
	watchPauseMax = 3 * time.Second
)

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
	// name. A server need not tell By, HeldFor and Waiting (SPEC.md 4.9).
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
	holder, _, err := c.who(ctx, key, 0, protocol.NoQueue)
	return holder, err
}

// Watch yields the present holder of key, and then each change: nil stands for a
// free key. It may miss holders that came and went, and never yields one twice in a
// row. With [Client.Lead] and [Value], it follows the leader's address:
//
//	for leader, err := range c.Watch(ctx, "scheduler") {
//		...
//	}
//
// It goes on through outages of any length, and reports them to the [Logger]. An
// error is the last thing that it yields: that of the context, [ErrClosed],
// [ErrBadKey], [ErrForbidden], [errors.ErrUnsupported] from servers without the
// profile "value", or one for a secret that is refused or needs TLS.
func (c *Client) Watch(ctx context.Context, key string) iter.Seq2[*Holder, error] {
	key = strings.Clone(key) // the loop may begin after the call
	return func(yield func(*Holder, error) bool) {
		var after uint64
		wait := protocol.NoQueue
		for failures := 0; ; {
			h, _, err := c.who(ctx, key, after, wait)
			if err != nil && (ctx.Err() != nil || lasting(err) || refusesSecret(err)) {
				yield(nil, err)
				return
			}
			if err != nil {
				c.warn(slog.LevelWarn, "stile: cannot watch, will try again", "key", key, "reason", err)
				c.pause(ctx, min(watchPauseMin<<min(failures, 10), watchPauseMax))
				failures++
				continue
			}
			failures = 0
			var token uint64
			if h != nil {
				token = h.Token
			}
			isNews := wait < 0 || token != after
			if isNews && !yield(h, nil) {
				return
			}
			after = token
			wait = watchWait
		}
	}
}

// refusesSecret reports whether the active server, or every address, has refused the secret.
func refusesSecret(err error) bool {
	e, _ := errors.AsType[*Error](err)
	for _, a := range e.Addrs {
		if !isUnauthorized(a.Err) {
			return false
		}
	}
	return len(e.Addrs) > 0 || isUnauthorized(err)
}

// who is [machine.Machine.Who]. isNamed says that the server has told By, HeldFor and Waiting.
func (c *Client) who(ctx context.Context, key string, after uint64, wait time.Duration) (holder *Holder, isNamed bool, err error) {
	err = cmp.Or(checkKey(key), contextError(ctx))
	if err != nil {
		return nil, false, notDone("holder", key, err)
	}
	result := c.call(ctx, func(m *machine.Machine, call *machine.Call) { m.Who(call, key, after, wait, 0) })
	c.flushAfter(result.Err)
	e, failed := errors.AsType[*Error](result.Err)
	if failed {
		e.Op = "holder"
		e.Outcome = DidNotHappen
	}
	return (*Holder)(result.Holder), result.IsNamed, result.Err
}
