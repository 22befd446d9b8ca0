package client

import (
	"cmp"
	"context"

	"github.com/stile-lock/stile/client/internal/machine"
	"github.com/stile-lock/stile/protocol"
)

// Acquire waits until the caller holds key and returns the lock.
//
// Without [Lease], the client renews the lease by default. That ends with a call of [Lock.Keep] or [Lock.Renew].
// It also ends, with a warning, when the garbage collector finds that nothing refers to the Lock,
// unless [Lock.Context] was called.
// With Lease, the client renews only if [Renewed] is among the options. [Client.Do] always renews.
//
// See also [Wait], [Lease], [Share], [Shared], [Value], [MaxHold] and [AwaitAnswer]; ctx ends the call at once.
// Keys are any 1 to 255 bytes, each above 0x20 and not 0x7F, except the single byte
// "?"; they are compared byte by byte, and [KeyOf] makes one from any text. The
// calls of one client for a key are granted in the order in which they were made.
//
// The errors: [ErrTimeout] when the limit on waiting ended, which also matches
// [ErrBusy] if a server has said that others hold the key; [ErrNoConnection]
// and [ErrNoActive] when no server could be reached or none serves, a
// [*ServerError], [ErrClosed], [ErrBadKey], [ErrInvalid], [ErrTooManyCalls], the
// context's error, or [errors.ErrUnsupported] for an option that the servers
// don't know. If the context's deadline passes during a restart, or while a try waits
// for a slow answer, the error also matches [ErrNoConnection] or [ErrTimeout].
// Whatever the error, the caller does not hold the lock: a call that was given
// up is cancelled at the server, and a grant that comes too late is given back.
// The outcome is [DidNotHappen] when a server said so or nothing was sent, else
// [MayHaveHappened]: the key may have been taken for a moment.
func (c *Client) Acquire(ctx context.Context, key string, opts ...AcquireOption) (*Lock, error) {
	p := c.paramsOfHandle(opts)
	l, err := c.acquireTraced(ctx, key, p)
	return l.handedOut(&p), err
}

// paramsOfHandle is paramsOf for a call that leaves the release to the program.
func (c *Client) paramsOfHandle(opts []AcquireOption) params {
	p := c.paramsOf(opts)
	p.RenewsByDefault = p.Lease == 0 && !p.Renews
	return p
}

// TryAcquire is an Acquire that does not wait: the caller holds the lock, or
// the error is [ErrBusy] or another of Acquire's. It waits up to 2 seconds for a slow answer, but
// does not retry through an outage, whatever [RetryFor] says. If no active server answers,
// the error is an [ErrTimeout] that does not match ErrBusy, and says nothing about
// who holds the key. To ride out a failover, use
// [Client.RunIfFree] or [AwaitAnswer]. Wait among the options of TryAcquire has no
// effect. The call takes longer if it waits for this client's own unanswered release of the key, as
// with [FastRelease], or for a slow [Logger].
func (c *Client) TryAcquire(ctx context.Context, key string, opts ...AcquireOption) (*Lock, error) {
	p := c.paramsOfHandle(opts)
	p.Wait = protocol.NoQueue
	l, err := c.acquireTraced(ctx, key, p)
	return l.handedOut(&p), err
}

// acquire is Acquire without events.
func (c *Client) acquire(ctx context.Context, key string, p params) (*Lock, error) {
	err := cmp.Or(checkKey(key), p.check(), contextError(ctx))
	if err != nil {
		return nil, notDone("acquire", key, err)
	}
	result := c.call(ctx, func(m *machine.Machine, call *machine.Call) { m.Acquire(call, key, &p.Options) })
	if result.Err == nil && ctx.Err() != nil {
		return nil, c.giveBack(ctx, result.Grant)
	}
	c.flushAfter(result.Err)
	return lockOf(result.Grant), result.Err
}

// giveBack fails an acquire whose context has ended. A caller that reads its own answer learns of that end only
// after the grant, which may have come later.
func (c *Client) giveBack(ctx context.Context, grants ...*machine.Grant) error {
	c.call(context.Background(), func(m *machine.Machine, call *machine.Call) { m.GiveBack(call, grants) })
	return &Error{Op: "acquire", Key: grants[0].Key(), Outcome: MayHaveHappened, Err: contextError(ctx)}
}

func checkKey(key string) error {
	if !protocol.ValidKey([]byte(key)) {
		return ErrBadKey
	}
	return nil
}
