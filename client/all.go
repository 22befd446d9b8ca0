package client

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/client/internal/machine"
)

const maxKeys = 1000

// Locks are the locks of one [Client.AcquireAll]. Its methods are safe for use by
// many goroutines.
type Locks struct {
	c      *Client
	grants []*machine.Grant // ascending by key
	locks  []*Lock          // of the grants, as the program gets them
	ctx    context.Context
	cancel context.CancelCauseFunc

	isContextTaken atomic.Bool // so that a loop that calls Context doesn't visit every lock each time
}

// AcquireAll acquires 1 to 1,000 keys, all or none. Keys that are free cost one round trip
// together. For others it waits one after the other, ascending by their bytes, and holds no later
// key meanwhile, as the clients of all languages do: two such calls can't deadlock, in whatever
// order they name their keys. Duplicates count once.
//
// [Wait] is for all keys together; the other options are for each. While the call
// waits, it renews the keys that it has. Afterwards they are renewed as by [Client.Acquire].
//
// The errors are those of [Client.Acquire], and [ErrLeaseLost] if a key was lost
// before the last one was granted. After an error all keys are released.
func (c *Client) AcquireAll(ctx context.Context, keys []string, opts ...AcquireOption) (*Locks, error) {
	began := time.Now()
	ls, err := c.acquireAll(ctx, keys, c.paramsOfHandle(opts))
	if c.cfg.onEvent == nil {
		return ls, err
	}
	took := time.Since(began)
	if err != nil {
		c.reportWait(ctx, nil, err, took)
		return nil, err
	}
	c.reportGrants(ctx, took, ls.grants...)
	return ls, nil
}

func (c *Client) acquireAll(ctx context.Context, keys []string, p params) (*Locks, error) {
	keys = slices.Compact(slices.Sorted(slices.Values(keys)))
	if len(keys) == 0 || len(keys) > maxKeys {
		return nil, notDone("acquire", "", fmt.Errorf("%w: %d keys: it takes 1 to %d", ErrInvalid, len(keys), maxKeys))
	}
	for _, key := range keys {
		if checkKey(key) != nil {
			return nil, notDone("acquire", key, ErrBadKey)
		}
	}
	err := cmp.Or(p.check(), contextError(ctx))
	if err != nil {
		return nil, notDone("acquire", keys[0], err)
	}
	result := c.call(ctx, func(m *machine.Machine, call *machine.Call) { m.AcquireAll(call, keys, &p.Options) })
	if result.Err == nil && ctx.Err() != nil {
		return nil, c.giveBack(ctx, result.Grants...)
	}
	c.flushAfter(result.Err)
	if result.Err != nil {
		return nil, result.Err
	}
	ls := &Locks{c: c, grants: result.Grants, locks: make([]*Lock, len(keys))}
	for i, g := range ls.grants {
		ls.locks[i] = lockOf(g).handedOut(&p)
	}
	ls.ctx, ls.cancel = context.WithCancelCause(context.Background())
	ls.attach(ls.cancel)
	return ls, nil
}

func (ls *Locks) attach(endWork func(cause error)) {
	ls.c.driver.Lock()
	defer ls.c.driver.Unlock()
	for _, g := range ls.grants {
		lockOf(g).attach(endWork)
	}
}

// DoAll is [Client.Do] for the keys of an [Client.AcquireAll]. The context that fn
// gets ends as soon as any of them is lost.
func (c *Client) DoAll(ctx context.Context, keys []string, fn func(ctx context.Context, locks *Locks) error, opts ...AcquireOption) (err error) {
	ls, err := c.AcquireAll(ctx, keys, append(slices.Clip(opts), Renewed())...)
	if err != nil {
		return err
	}
	var isRunning atomic.Bool
	isRunning.Store(true)
	c.step(func(*machine.Machine) {
		for _, g := range ls.grants {
			lockOf(g).isInBlock = true
			lockOf(g).overrun.shared = &isRunning
		}
	})
	work, endWork := context.WithCancelCause(ctx)
	defer endWork(ErrReleased)
	// Both contexts end with the lock, so fn finds its context ended when a Keep reports the loss.
	ls.attach(func(cause error) {
		ls.cancel(cause)
		endWork(context.Cause(ls.ctx))
	})
	defer func() { err = joined(err, ls.release(context.Background(), c.cfg.fastRelease)) }()
	defer isRunning.Store(false)
	return fn(work, ls)
}

// Lock returns the lock of one key, which has its token; nil for a key that is not
// among them.
func (ls *Locks) Lock(key string) *Lock {
	i, isFound := slices.BinarySearchFunc(ls.grants, key, func(g *machine.Grant, key string) int { return strings.Compare(g.Key(), key) })
	if !isFound {
		return nil
	}
	return ls.locks[i]
}

// Context returns a context that ends when that of any lock does, with its cause. Like
// [Lock.Context], it keeps the default renewal going even if nothing refers to the locks.
func (ls *Locks) Context() context.Context {
	if !ls.isContextTaken.Swap(true) {
		for _, l := range ls.locks {
			l.handle.isContextTaken.Store(true)
		}
	}
	return ls.ctx
}

// Expires returns when the first of the leases ends.
func (ls *Locks) Expires() time.Time {
	ls.c.driver.Lock()
	first := slices.MinFunc(ls.grants, func(a, b *machine.Grant) int { return cmp.Compare(a.Expires(), b.Expires()) })
	ls.c.driver.Unlock()
	return lockOf(first).Expires()
}

// Keep is [Lock.Keep] for one lock after the other, until one fails.
func (ls *Locks) Keep(ctx context.Context, lease time.Duration) error {
	for _, g := range ls.grants {
		err := lockOf(g).Keep(ctx, lease)
		if err != nil {
			return err
		}
	}
	return nil
}

// Release is [Lock.Release] for all locks at once. It returns their errors, joined. If any lock was
// lost, the error does not match [ErrUndelivered].
func (ls *Locks) Release(ctx context.Context) error { return ls.release(ctx, false) }

func (ls *Locks) release(ctx context.Context, mayBeFast bool) error {
	ls.cancel(ErrReleased)
	var late int
	err := ls.c.call(ctx, func(m *machine.Machine, call *machine.Call) {
		late = slices.IndexFunc(ls.grants, needsLateWarning)
		m.ReleaseAll(call, ls.grants, mayBeFast)
	}).Err
	ls.c.flushAfter(err)
	if late >= 0 && err != nil {
		lockOf(ls.grants[late]).warnOfLateRelease()
	}
	return err
}
