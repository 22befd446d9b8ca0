package client

import (
	"context"
	"time"

	"github.com/stile-lock/stile/client/internal/machine"
)

// Lock is a key that the caller holds, until it is released or its lease
// ends. Its methods are safe for use by many goroutines.
type Lock struct{ *lockState }

// lockState is what the client has of a lock.
type lockState struct {
	own   Lock // for the client's own use, and for a program that needs no handle
	c     *Client
	grant machine.Grant
	view  *view // nil until it is needed; it is used only within a step
	// isInBlock: Do or a similar call releases it, and returns a loss.
	isInBlock bool
	handle    handle
	overrun   overrun
}

// view is what users have got of a lock.
type view struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	// expires is the last result of Expires, which must not change while count does not.
	expires time.Time
	count   machine.Time
	events  events
}

// newGrant makes a lock and its grant in one allocation.
func (c *Client) newGrant() *machine.Grant {
	state := &lockState{c: c}
	state.own.lockState = state
	state.grant.Owner = &state.own
	return &state.grant
}

// lockOf returns nil for nil.
func lockOf(g *machine.Grant) *Lock {
	if g == nil {
		return nil
	}
	return g.Owner.(*Lock)
}

func (l *Lock) viewed() *view {
	if l.view == nil {
		l.view = new(view)
	}
	return l.view
}

// Key returns the key.
func (l *Lock) Key() string { return l.grant.Key() }

// Token returns the fencing token: greater than that of every earlier grant
// of the key, never given twice. Hand it to whatever the lock protects, so
// that it can refuse a lower one.
func (l *Lock) Token() uint64 { return l.grant.Token() }

// Shared reports whether others may hold the key at the same time, by [Share] or
// [Shared]. The guards of package fence compare the token of such a lock and
// don't remember it. No server tells it, so [Client.Resume] takes it from its options.
func (l *Lock) Shared() bool { return l.grant.IsShared() }

// Lease returns the lease as the server granted it last: it may be shorter
// than what was asked for. [Lock.Expires] tells what is left of it.
func (l *Lock) Lease() time.Duration {
	l.c.driver.Lock()
	defer l.c.driver.Unlock()
	return l.grant.Lease()
}

// Expires returns when the lease ends, by the client's own clock. It never
// lies later than the end at the server. It lies earlier by the time that the
// lines were on their way, and by 1 % of the lease for a slow clock. For a resumed lock it is also never later than
// the end of its claim.
func (l *Lock) Expires() time.Time {
	l.c.driver.Lock()
	defer l.c.driver.Unlock()
	v := l.viewed()
	if v.count != l.grant.Expires() {
		v.count = l.grant.Expires()
		v.expires = l.c.driver.TimeOf(v.count)
	}
	return v.expires
}

// Context returns a context that ends when the lock is not held any more: at
// the end of the lease, at [MaxHold], at once when a server says that it is not
// held, with Release or Detach, and with [Client.Close]. [context.Cause] tells which:
// [ErrLeaseLost], [ErrReleased], [ErrDetached] or [ErrClosed].
//
// After this call, the default renewal of [Client.Acquire] goes on even if nothing refers to the Lock.
func (l *Lock) Context() context.Context {
	l.handle.isContextTaken.Store(true)
	m := l.c.driver.Lock()
	defer l.c.driver.Unlock()
	v := l.viewed()
	if v.ctx == nil {
		v.ctx, v.cancel = context.WithCancelCause(context.Background())
		m.Watch(&l.grant)
		l.endContexts()
	}
	return v.ctx
}

// endContexts ends the context of the lock, and that of its work, if the lock has ended.
func (l *Lock) endContexts() {
	cause := l.grant.Cause()
	if cause == nil {
		return
	}
	if l.view != nil && l.view.cancel != nil {
		l.view.cancel(cause)
	}
	if l.grant.EndWork != nil {
		l.grant.EndWork(cause)
		l.watchOverrun(cause)
	}
}

// attach has endWork called when the lock is not held any more. It is called within a step.
func (l *Lock) attach(endWork func(cause error)) {
	l.grant.EndWork = endWork
	l.endContexts()
}
