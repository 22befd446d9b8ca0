package client

import (
	"context"
	"strings"
	"time"

	"github.com/stile-lock/stile/client/internal/machine"
)

// Keep makes the lease end after lease from now, which may be sooner than
// before. In whole milliseconds; 0 asks for as much as was granted last. The
// server may grant less. On success [Lock.Expires] tells the new end, and
// later renewals ask for the new lease. Keep ends the default renewal of [Client.Acquire].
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
	err := l.c.checkKeep(ctx, l.Key(), &l.grant, lease)
	if err != nil {
		return err
	}
	return l.c.call(ctx, func(m *machine.Machine, call *machine.Call) { m.Keep(call, &l.grant, lease) }).Err
}

// Keep renews a grant of which only key and token are known, once, as `stile keep` does. The lease
// ends after lease from now, which may be sooner than before; 0 asks for the server's default. Keep
// returns the lease that was granted and its end, as [Lock.Lease] and [Lock.Expires] do.
//
// The caller does not get the lock: to work under it, call [Client.Resume]. Nothing tells the holder,
// so don't shorten a lease that another process counts on. If this client has a [Lock] for the grant,
// the call is the keep of that Lock. The errors are those of Resume, except [ErrAlreadyResumed].
func (c *Client) Keep(ctx context.Context, key string, token uint64, lease time.Duration) (granted time.Duration, expires time.Time, err error) {
	key = strings.Clone(key) // the request may outlive the call
	err = checkGrant(key, token)
	if err != nil {
		return 0, time.Time{}, notDone("keep", key, err)
	}
	err = c.checkKeep(ctx, key, nil, lease)
	if err != nil {
		return 0, time.Time{}, err
	}
	result := c.call(ctx, func(m *machine.Machine, call *machine.Call) { m.KeepToken(call, key, token, lease) })
	if result.Err != nil {
		return 0, time.Time{}, result.Err
	}
	l := lockOf(result.Grant)
	return l.Lease(), l.Expires(), nil
}

// checkKeep returns the error of a keep that must not be sent. g may be nil.
func (c *Client) checkKeep(ctx context.Context, key string, g *machine.Grant, lease time.Duration) error {
	err := checkDuration("the lease", lease)
	if err != nil {
		return notDone("keep", key, err)
	}
	reason := contextError(ctx)
	if reason != nil {
		c.step(func(m *machine.Machine) { err = m.UnsentKeep(key, g, reason) })
	}
	return err
}

// Renew keeps the lease, from the first third of it on, until ctx ends or the
// lock is not held any more, and returns then; [Lock.Context] tells which. It
// asks for the lease that the lock was acquired or resumed with, or for that of
// the latest [Lock.Keep]. [Client.Do] does this by itself. Where the server does
// not speak keep it returns early, and the lease ends when it ends. Renew ends the default
// renewal of [Client.Acquire], even if ctx has ended already.
func (l *Lock) Renew(ctx context.Context) {
	l.c.step(func(m *machine.Machine) { m.EndDefaultRenewal(&l.grant) })
	if ctx.Err() == nil {
		l.c.call(ctx, func(m *machine.Machine, call *machine.Call) { m.Renew(call, &l.grant) })
	}
}
