package client

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/stile-lock/stile/client/internal/machine"
)

// Release gives the key back. The server hands it to the next in line at
// once.
//
// While no server can be reached it is tried every 200 ms for 5 s, then the
// error is [ErrUndelivered]: the release may have happened, and if not, the
// client sends it again when a server is back within the lease. [ErrNotHeld] means that the lock was not held any
// more; it may also match [ErrLeaseLost]. In an outage, a lock that was lost before the call gives
// ErrLeaseLost, and not ErrUndelivered. If ctx ends, the call ends with its
// error while the release goes on in the background. Other errors are [ErrClosed] and a
// [*ServerError].
//
// Release a lost lock too: if its grant still stands, as after [MaxHold], a soft break or
// [Client.Close], that passes the key on. The error is then ErrLeaseLost or ErrClosed, with the
// outcome [Happened]. If a release fails after the end of the lease, the client also
// logs a warning, because defer drops the error.
//
// Releasing again does nothing and returns the outcome of the first release.
func (l *Lock) Release(ctx context.Context) error { return l.release(ctx, false) }

func (l *Lock) release(ctx context.Context, mayBeFast bool) error {
	var isLate bool
	err := l.c.call(ctx, func(m *machine.Machine, call *machine.Call) {
		isLate = needsLateWarning(&l.grant)
		m.Release(call, &l.grant, mayBeFast)
	}).Err
	l.c.flushAfter(err)
	if isLate && err != nil {
		l.warnOfLateRelease()
	}
	return err
}

// needsLateWarning is called within the step that begins a release (SPEC.md 13.33).
func needsLateWarning(g *machine.Grant) bool { return !lockOf(g).isInBlock && g.HasRunOutUnreleased() }

func (l *Lock) warnOfLateRelease() {
	const text = "stile: the lease ended before the release, so the work may have run without the lock: " +
		"use Do, which renews the lease and returns a loss"
	l.c.warn(slog.LevelWarn, text, "key", l.Key(), "lease", l.Lease())
}

// Release gives back a grant of which only key and token are known, such as
// one that another process was given. It is tried as by [Lock.Release], with the same errors, but
// is not sent again after [ErrUndelivered]. If this client has a [Lock] for the grant, the call is
// the release of that Lock. After [Client.Close] the release is still sent, and the error is
// [ErrClosed]. Of [ErrNotHeld] with the outcome [MayHaveHappened] nobody
// can say whether an earlier copy of the same release ended the grant.
func (c *Client) Release(ctx context.Context, key string, token uint64) error {
	key = strings.Clone(key) // the release may outlive the call
	err := checkGrant(key, token)
	if err != nil {
		return notDone("release", key, err)
	}
	err = c.call(ctx, func(m *machine.Machine, call *machine.Call) { m.ReleaseToken(call, key, token) }).Err
	c.flushAfter(err)
	return err
}

func checkGrant(key string, token uint64) error {
	err := checkKey(key)
	if err == nil && token == 0 {
		return fmt.Errorf("%w: a token is 1 or more, never 0", ErrInvalid)
	}
	return err
}

// FastRelease lets [Client.Do], [Client.RunIfFree] and [Client.DoAll] return as soon as their
// release is written to the socket, without its answer. A lock then costs one round trip instead of
// two. The client still sends the release again until it is answered. Its own released lock never
// refuses its next acquire: if the release is held up, as in a failover, a call that times out
// waits for the release, 5 seconds at most, and tries once more.
//
// The price: if the server has ended the lock unnoticed, that goes to the [Logger] and to [OnEvent],
// and Do returns no error for it. And another client that tries the key straight after Do may come
// before the release. Call [Client.Close] before the program exits: if the active role has moved
// in the last second of the block, the release has yet to follow a redirect.
//
// Do waits after all if the lock is known to be lost, if less than a second of its lease is left, if
// its grant or last renewal is more than a second old, or if a connection was lost, fell silent or
// was redirected since the grant. [Lock.Release], [Client.Lead] and [Client.RunOnce] always wait.
func FastRelease() Option {
	return func(c *config) { c.fastRelease = true }
}
