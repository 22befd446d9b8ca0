package client

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Close ends every pending call but a release with [ErrClosed], and returns within a second. It
// cancels what waits in a queue, as far as the last lines can still be delivered. Closing again,
// also at the same time, only waits for the first. The error is always nil.
//
// Stop the work first, and call Close afterwards. Close stops the renewal of every lock, so
// work that goes on for longer than the rest of its lease runs beside the next holder.
//
// Close releases no held lock, because its work may still be going on. The lock's context ends with
// ErrClosed. The end of [Client.Do] and [Lock.Release] still release the lock, and report
// ErrClosed. If the process ends before that, [FreeAfterExit] frees the lock, or else its lease
// runs out. A lock from [Client.Resume] is detached, so that another client can resume it.
//
// Close waits up to 0.6 seconds for the releases that are under way. After that, a release for which
// a caller still waits keeps its five seconds, and the connections are closed when it has ended.
// [Client.RunOnce] gets 0.6 seconds to record a job that was done before the closing.
func (c *Client) Close() error {
	timer := time.NewTimer(closeBound)
	defer timer.Stop()
	done := make(chan struct{})
	go func() { // the caller may be a log handler, which runs while Client.mu is locked
		defer close(done)
		c.mu.Lock()
		defer c.mu.Unlock()
		if !c.closed {
			c.shutDown()
		}
	}()
	for _, step := range []chan struct{}{done, c.closeDone} {
		select {
		case <-step:
		case <-timer.C: // a release that takes longer, or a handler or a Dialer that does not return
			return nil
		}
	}
	return nil
}

func (c *Client) shutDown() {
	for a := c.active.head; a != nil; a = c.active.head {
		a.giveUp(ErrClosed) // leaves its C behind, if there is a way for it
	}
	c.releaseClaims(time.Now())
	c.closed = true
	for _, d := range c.due.releases() {
		c.lifelines.addOutstanding(d.lock)
	}
	for k := range c.keeps {
		k.finish(ErrClosed, MayHaveHappened)
	}
	for _, l := range c.held {
		l.revoke(ErrClosed)
	}
	c.lifelines.endIfUnneeded()
	if c.sweep.timer != nil {
		c.sweep.timer.Stop()
	}
	if c.longWaits.timer != nil {
		c.longWaits.timer.Stop()
	}
	c.cancel()
	c.markReady()
	go c.disconnectAfterReleases()
}

// disconnectAfterReleases keeps the connections of a closed client for the releases that are under
// way (SPEC.md 13.31). No goroutine outlasts both Close and the program's calls, because that would
// fail a test that looks for leaks, as testing/synctest does. It locks Client.mu itself.
func (c *Client) disconnectAfterReleases() {
	timer := time.NewTimer(closeRelease)
	defer timer.Stop()
	c.awaitDeliveries((*delivery).isRelease, timer.C)
	c.awaitDeliveries((*delivery).hasCaller, nil)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.disconnect()
}

// awaitDeliveries returns when no chosen delivery is left, or at the limit. It locks Client.mu itself.
func (c *Client) awaitDeliveries(chosen func(*delivery) bool, limit <-chan time.Time) {
	for {
		c.mu.Lock()
		ends := c.endsOf(chosen)
		c.mu.Unlock()
		if len(ends) == 0 {
			return
		}
		for _, end := range ends {
			select {
			case <-end:
			case <-limit:
				return
			}
		}
	}
}

func (c *Client) disconnect() {
	now := time.Now()
	c.disconnected = true
	c.due.closeAll()
	c.cancelDials()
	lifelinesEnd := c.lifelines.endIfUnneeded()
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
	err := r.begin().releaseFor(d)
	r.end()
	d.c.mu.Lock()
	defer d.c.mu.Unlock()
	outcome := OutcomeOf(err)
	if outcome != MayHaveHappened {
		d.c.lifelines.removeOutstanding(d.lock)
	}
	d.end(ErrClosed, outcome)
}

// record sends the record of a job that was done when the client closed, and reports whether a server
// has confirmed it. Without it the key would stay held for its lease, and the job would run again.
func (r *lateReleases) record(l *Lock, k *keep) bool {
	ctx, cancel := context.WithTimeout(context.Background(), closeRelease)
	defer cancel()
	final := &Lock{c: r.begin(), key: l.key, token: l.token, expires: l.Expires()}
	defer r.end()
	return final.send(ctx, k) == nil
}

// releaseFor makes the release d of another client.
func (c *Client) releaseFor(d *delivery) error {
	if d.lock != nil && d.lock.resumed() {
		return d.lock.claim.copyFor(c).Release(context.Background())
	}
	return c.Release(context.Background(), d.key, d.token)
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
