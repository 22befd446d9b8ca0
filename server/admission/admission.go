// Package admission applies a node's mode to the requests for one shard of the lock table. A node that
// is not active, or that must not change its table at the moment, refuses or redirects them.
//
// The package is kept for programs that import it. The node itself uses an internal package, which has
// these rules and also those of accounts, limits and the cluster version.
package admission

import (
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/admit"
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

func (c *Controller) rules() *admit.ByMode { return &admit.ByMode{Table: c.Shard, Mode: c.mode} }

// Mode is the present mode.
func (c *Controller) Mode() contract.Mode { return c.mode }

// Holds reports whether requests have to wait, since nobody can know the answer before
// the mode changes. A request that can't wait any longer is refused with no-active.
func (c *Controller) Holds() bool { return c.rules().Undecided() }

// Acquire admits an acquire or refuses it; its answer is an effect of the shard. It
// reports false if the client is to be redirected: then the shard has no effect, and
// no other answer of the session is pending either.
func (c *Controller) Acquire(now locktable.Time, a *locktable.Acquire) (ok bool) {
	if c.mode == contract.Redirect {
		return false
	}
	if code := c.rules().Refusal(); code != 0 {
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
	if code := c.rules().Refusal(); code != 0 {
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
	lease, code = c.rules().Apply(now, s, r)
	return lease, code, true
}

// Break ends the grant of a key as an operator asks; see [locktable.Shard.Break]. It
// reports false, and changes nothing, if this node can't change its table.
func (c *Controller) Break(now locktable.Time, key []byte, token uint64) (holder, next uint64, ok bool) {
	return c.BreakBy(now, key, token, "")
}

// BreakBy is Break, and tells who has asked for it.
func (c *Controller) BreakBy(now locktable.Time, key []byte, token uint64, by string) (holder, next uint64, ok bool) {
	return c.rules().Break(now, key, token, by)
}

// SetMode changes the mode, and answers waiting clients if they can't be granted their
// keys in the new one.
func (c *Controller) SetMode(now locktable.Time, mode contract.Mode) {
	c.rules().SetMode(now, mode)
	c.mode = mode
}

// Advance ends leases and waits that are due, about `most` of them; see
// [locktable.Shard.Advance]. It reports whether more are due. In the mode Freeze it
// does nothing.
func (c *Controller) Advance(now locktable.Time, most int) (more bool) {
	return c.rules().Advance(now, most)
}

// Next is when Advance is due.
func (c *Controller) Next() locktable.Time { return c.rules().Next() }
