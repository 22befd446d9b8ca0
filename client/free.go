package client

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// RunIfFree is [Client.Do], unless others hold key: then it returns false and no
// error, without calling fn. It does not queue, unless [Wait] is among the options.
//
// ran tells whether fn was called. Any error of fn is returned, also an [ErrTimeout]
// for another key. The call waits for a server as [Client.Acquire] does, see [RetryFor].
// It fails if no server has served it, because that says nothing about who holds the key.
func (c *Client) RunIfFree(ctx context.Context, key string, fn func(ctx context.Context, lock *Lock) error, opts ...AcquireOption) (ran bool, err error) {
	p := c.paramsOf(opts)
	if !slices.ContainsFunc(opts, func(o AcquireOption) bool { return o.kind == optWait }) {
		p.wait = protocol.NoQueue
	}
	p.awaitsServer = p.wait < 0
	l, err := c.acquireTraced(ctx, key, p)
	if errors.Is(err, ErrBusy) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, l.hold(ctx, fn, func() error { return l.endBlock(c.cfg.fastRelease) })
}

// ignoredAfter is the least time that a skipping block gives a node that answers only pings (SPEC.md 13.7).
const ignoredAfter = 13 * time.Second

// isIgnored reports whether a request is still unanswered when the search for a node would have ended.
func (a *acquire) isIgnored(now time.Time) bool {
	return a.req != nil && now.Sub(a.req.sent) >= max(ignoredAfter, a.c.cfg.retryFor+heldTop)
}
