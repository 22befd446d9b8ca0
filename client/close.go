package client

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Close ends every pending call with [ErrClosed], closes the connections and returns within a
// second. It cancels what waits in a queue, as far as the last lines can still be delivered.
// Closing again, also at the same time, only waits for the first. The error is always nil.
//
// Close releases no held lock, because its work may still be going on. The lock's context ends with
// ErrClosed, and its lease is not renewed any more. The end of [Client.Do] and [Lock.Release]
// still release the lock, and report ErrClosed. If the process ends before that, [FreeAfterExit]
// frees the lock, or else its lease runs out. A lock from [Client.Resume] is detached, so that
// another client can resume it.
//
// Close waits up to 0.6 seconds for the answer to a [FastRelease], or to the release
// of a claim of Resume.
func (c *Client) Close() error {
	timer := time.NewTimer(closeBound)
	defer timer.Stop()
	c.settleReleases()
	c.mu.Lock()
	if !c.closed {
		c.shutDown()
	}
	c.mu.Unlock()
	select {
	case <-c.closeDone:
	case <-timer.C: // a Dialer that does not return
	}
	return nil
}

// endAcquires ends every acquire, and refuses new ones.
func (c *Client) endAcquires() {
	c.closing = true
	for a := c.active.head; a != nil; a = c.active.head {
		a.giveUp(ErrClosed) // leaves its C behind, if there is a way for it
	}
}

func (c *Client) shutDown() {
	now := time.Now()
	c.endAcquires()
	c.closed = true
	for _, d := range c.due.releases() {
		c.lifelines.addOutstanding(d.lock)
	}
	c.due.closeAll()
	for k := range c.keeps {
		k.finish(ErrClosed, MayHaveHappened)
	}
	for _, l := range c.held {
		l.revoke(ErrClosed)
	}
	lifelinesEnd := c.lifelines.endIfUnneeded()
	if c.sweep.timer != nil {
		c.sweep.timer.Stop()
	}
	if c.longWaits.timer != nil {
		c.longWaits.timer.Stop()
	}
	c.cancel()
	c.markReady()
	all := slices.Concat(c.endpoints, c.further)
	for _, s := range all {
		s.stopTimers()
		s.kick()
		if n := s.conn; n != nil {
			n.closeSoon(now)
		}
	}
	last := time.AfterFunc(closeFlush+50*time.Millisecond, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, s := range all {
			if n := s.conn; n != nil {
				n.fail(ErrClosed)
			}
		}
	})
	go func() {
		c.wg.Wait()
		last.Stop()
		if lifelinesEnd {
			c.lifelines.wg.Wait()
		}
		close(c.closeDone)
	}()
}

// lateReleases sends the releases that come after Close (SPEC.md 13.31). It has a client of
// its own for as long as any of them is under way.
type lateReleases struct {
	cfg   config
	addrs []address

	mu     sync.Mutex
	client *Client // nil while count is 0
	count  int
}

func newLateReleases(cfg config, addrs []address) *lateReleases {
	cfg.freeAfterExit = false
	cfg.onEvent = nil
	return &lateReleases{cfg: cfg, addrs: addrs}
}

// deliver sends the release of a closed client, and ends it. It locks Client.mu itself.
func (r *lateReleases) deliver(d *delivery) {
	err := r.begin().Release(context.Background(), d.key, d.token)
	r.end()
	d.c.mu.Lock()
	defer d.c.mu.Unlock()
	outcome := OutcomeOf(err)
	if outcome != MayHaveHappened {
		d.c.lifelines.removeOutstanding(d.lock)
	}
	d.end(ErrClosed, outcome)
}

func (r *lateReleases) begin() *Client {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.count == 0 {
		r.client = newClient(r.cfg, r.addrs)
	}
	r.count++
	return r.client
}

func (r *lateReleases) end() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.count--
	if r.count == 0 {
		_ = r.client.Close() // always nil
		r.client = nil
	}
}
