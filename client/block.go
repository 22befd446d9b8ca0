package client

import (
	"sync"
	"sync/atomic"
	"time"
)

// fastLease is the least that must be left of the lease for a fast release (SPEC.md 13.24).
const fastLease = time.Second

// FastRelease lets [Client.Do] and [Client.DoAll] return as soon as their release is written to the
// socket, without its answer. A lock then costs one round trip instead of two. The client still
// sends the release again until it is answered, and its own next acquire of the key follows it.
//
// The price: if the server has ended the lock unnoticed, that goes to the [Logger] and to [OnEvent],
// and Do returns no error for it. And another client that tries the key straight after Do may come
// before the release. Call [Client.Close] before the program exits: if the active role has moved
// during the block, the release has yet to follow a redirect.
//
// Do waits after all if the lock is known to be lost, if less than a second of its lease is left, or
// if a connection was lost, fell silent or was redirected since the grant. [Lock.Release],
// [Client.Lead] and [Client.OncePer] always wait.
func FastRelease() Option {
	return func(c *config) { c.fastRelease = true }
}

// awaitFastReleases lets the releases that no block waits for reach the active node
// before the client closes. If the active role has moved, they must follow a redirect
// first (SPEC.md 13.24). It locks Client.mu itself.
func (c *Client) awaitFastReleases() {
	var ends []chan struct{}
	c.mu.Lock()
	for d := c.due.head; d != nil; d = d.next {
		if !d.block.fast {
			continue
		}
		if d.notify == nil {
			d.notify = make(chan struct{})
		}
		ends = append(ends, d.notify)
	}
	if len(ends) > 0 {
		c.endAcquires() // or a release would pass its key to a call of this client
	}
	c.mu.Unlock()
	timer := time.NewTimer(closeRelease)
	defer timer.Stop()
	for _, end := range ends {
		select {
		case <-end:
		case <-timer.C:
			return
		}
	}
}

// blockWait is the wait of a block for its release. It has no channel, which would be allocated.
type blockWait struct {
	state atomic.Uint32
	done  sync.WaitGroup
	fast  bool // the wait ends when the first copy is written
}

const (
	blockNone     = iota
	blockWaits    // for the write or the answer
	blockAhead    // it has gone on without the answer
	blockAnswered // it gets the release's result
)

// goAhead lets a block that still waits go on without the answer.
func (b *blockWait) goAhead() {
	if b.state.CompareAndSwap(blockWaits, blockAhead) {
		b.done.Done()
	}
}

// endBlock releases the lock at the end of a block, and returns the error of that.
func (l *Lock) endBlock(fast bool) error {
	now := time.Now()
	l.c.lockToWrite()
	d := l.releaseForBlock(fast && l.mayReleaseFast(now), now)
	l.c.unlockAndWrite()
	return d.waitInBlock()
}

func (l *Lock) mayReleaseFast(now time.Time) bool {
	return l.state == lockHeld && l.expires.Sub(now) >= fastLease && l.troubles == l.c.troubles
}

// releaseForBlock is startRelease for a block, which then calls waitInBlock.
func (l *Lock) releaseForBlock(fast bool, now time.Time) *delivery {
	d := l.startRelease(now)
	if d == nil || d.done {
		return d
	}
	d.block.done.Add(1)
	d.block.state.Store(blockWaits)
	if fast && d.last != nil {
		d.block.fast, d.last.blocks = true, append(d.last.blocks, d)
	}
	return d
}

func (d *delivery) waitInBlock() error {
	if d == nil {
		return nil
	}
	if d.block.done.Wait(); d.block.state.Load() == blockAhead {
		return nil
	}
	return d.err
}
