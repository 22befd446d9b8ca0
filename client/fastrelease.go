package client

import (
	"sync"
	"sync/atomic"
	"time"
)

// The conditions of a fast release (SPEC.md 13.24).
const (
	fastReleaseLease = time.Second // the least that must be left of the lease
	fastReleaseAge   = time.Second // of the last answer for the lock: no node announces that the active role has moved
)

// FastRelease lets [Client.Do] and [Client.DoAll] return as soon as their release is written to the
// socket, without its answer. A lock then costs one round trip instead of two. The client still
// sends the release again until it is answered. Its own released lock never refuses its next acquire:
// if the release is held up, as in a failover, a call that times out waits for the release, 5 seconds
// at most, and tries once more.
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

// blockWait is the wait of a block for its release. It has no channel, which would be allocated.
type blockWait struct {
	state atomic.Uint32
	done  sync.WaitGroup
	fast  bool // the wait ends when the first copy is written
}

const (
	blockNone         = iota
	blockWaits        // for the write or the answer
	blockReleasedFast // it has gone on without the answer
	blockAnswered     // it gets the release's result
)

// completeFastRelease lets a block that still waits go on without the answer.
func (b *blockWait) completeFastRelease() {
	if b.state.CompareAndSwap(blockWaits, blockReleasedFast) {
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
	calm := l.troubles == l.c.troubles && now.Sub(l.granted)-l.confirmed <= fastReleaseAge
	return calm && l.state == lockHeld && l.expires.Sub(now) >= fastReleaseLease && !l.c.closed
}

// releaseForBlock is startRelease for a block, which then calls waitInBlock.
func (l *Lock) releaseForBlock(fast bool, now time.Time) *delivery {
	d := l.startRelease(now)
	d.beginBlockWait(fast)
	return d
}

func (d *delivery) beginBlockWait(fast bool) {
	if d == nil || d.done {
		return
	}
	d.block.done.Add(1)
	d.block.state.Store(blockWaits)
	if fast && d.last != nil {
		d.block.fast, d.last.fastReleases = true, append(d.last.fastReleases, d)
		d.c.unawaited.add(d)
	}
}

func (d *delivery) waitInBlock() error {
	if d == nil {
		return nil
	}
	if d.block.done.Wait(); d.block.state.Load() == blockReleasedFast {
		return nil
	}
	return d.err
}
