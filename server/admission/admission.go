// Package admission decides which requests reach the lock table. A node that is not
// active, or that must not change its table at the moment, refuses or redirects them.
// Like the lock table it is pure: it does no I/O, reads no clock and starts nothing.
package admission

import (
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/locktable"
)

// Controller admits requests to one shard of the lock table, as the node's mode says.
// After each call the caller delivers the changes and effects of the shard.
type Controller struct {
	Shard *locktable.Shard
	mode  contract.Mode
}

// New returns a controller in the mode Serve.
func New(shard *locktable.Shard) *Controller {
	return &Controller{Shard: shard, mode: contract.Serve}
}

// Mode is the present mode.
func (c *Controller) Mode() contract.Mode { return c.mode }

// Holds reports whether requests have to wait, since nobody can know the answer before
// the mode changes. A request that can't wait any longer is refused with no-active.
func (c *Controller) Holds() bool { return c.mode == contract.Hold || c.mode == contract.Freeze }

// refusal is the code that the mode refuses requests with, 0 if it admits them.
func (c *Controller) refusal() protocol.Code {
	switch c.mode {
	case contract.Hold, contract.Freeze, contract.Refuse:
		return protocol.CodeNoActive
	case contract.Ending:
		return protocol.CodeStopping
	}
	return 0
}

// Acquire admits an acquire or refuses it; its answer is an effect of the shard. It
// reports false if the client is to be redirected: then the shard has no effect, and
// no other answer of the session is pending either.
func (c *Controller) Acquire(now locktable.Time, a *locktable.Acquire) (ok bool) {
	if c.mode == contract.Redirect {
		return false
	}
	if code := c.refusal(); code != 0 {
		c.Shard.Refuse(now, a.Session, a.Tag, a.Key, code)
	} else {
		c.Shard.Acquire(now, *a)
	}
	return true
}

// Watch admits a watch or refuses it; its answer is a sighting of the shard. It reports false
// if the client is to be redirected, as Acquire does.
func (c *Controller) Watch(now locktable.Time, w *locktable.Watch) (ok bool) {
	if c.mode == contract.Redirect {
		return false
	}
	if code := c.refusal(); code != 0 {
		c.Shard.RefuseWatch(now, w.Session, w.Tag, w.Key, code)
	} else {
		c.Shard.Watch(now, *w)
	}
	return true
}

// Change does what a release, keep, cancel or finish asks for, and returns the lease that a keep
// or finish got, or the code of a refusal. It reports false if the client is to be redirected.
func (c *Controller) Change(now locktable.Time, s locktable.Session, r *protocol.Request) (lease time.Duration, code protocol.Code, ok bool) {
	if c.mode == contract.Redirect {
		return 0, 0, false
	}
	// A node that ends still accepts releases, so that the key is free for the next one.
	if code = c.refusal(); code != 0 && (c.mode != contract.Ending || c.Shard.Standby()) {
		return 0, code, true
	}
	held := true
	switch r.Op {
	case protocol.OpRelease:
		held = c.Shard.Release(now, r.Key, r.Token)
	case protocol.OpKeep:
		lease, held = c.Shard.Keep(now, s, r.Key, r.Token, r.Lease)
	case protocol.OpFinish:
		lease, held = c.Shard.Finish(now, s, r.Key, r.Token, r.Lease, string(protocol.AppendUnescaped(nil, r.Value)))
	case protocol.OpCancel:
		c.Shard.Cancel(now, r.Key, locktable.MakeNonce(r.Nonce))
	}
	if !held {
		return 0, protocol.CodeNotHeld, true
	}
	return lease, 0, true
}

// Break ends the grant of a key as an operator asks; see [locktable.Shard.Break]. It
// reports false, and changes nothing, if this node can't change its table.
func (c *Controller) Break(now locktable.Time, key []byte, token uint64) (holder, next uint64, ok bool) {
	return c.BreakBy(now, key, token, "")
}

// BreakBy is Break, and tells who has asked for it.
func (c *Controller) BreakBy(now locktable.Time, key []byte, token uint64, by string) (holder, next uint64, ok bool) {
	if c.mode != contract.Serve {
		return 0, 0, false
	}
	holder, next = c.Shard.BreakBy(now, key, token, by)
	return holder, next, true
}

// SetMode changes the mode, and answers waiting clients if they can't be granted their
// keys in the new one.
func (c *Controller) SetMode(now locktable.Time, mode contract.Mode) {
	c.mode = mode
	c.Shard.Freeze(mode == contract.Freeze)
	switch mode {
	case contract.Hold, contract.Freeze:
	case contract.Serve:
		c.Shard.Serve(now)
	case contract.Redirect:
		c.Shard.EndSessions(now, locktable.Moved, 0)
	default:
		c.Shard.EndSessions(now, locktable.Refused, c.refusal())
	}
}

// Advance ends leases and waits that are due, about `most` of them; see
// [locktable.Shard.Advance]. It reports whether more are due. In the mode Freeze it
// does nothing.
func (c *Controller) Advance(now locktable.Time, most int) (more bool) {
	return c.mode != contract.Freeze && c.Shard.Advance(now, most)
}

// Next is when Advance is due.
func (c *Controller) Next() locktable.Time {
	if c.mode == contract.Freeze {
		return locktable.Never
	}
	return c.Shard.Next()
}
