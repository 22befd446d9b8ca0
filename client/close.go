package client

import (
	"context"
	"time"

	"github.com/stile-lock/stile/client/internal/machine"
)

// Close waits for the connections, and then for the log, until so long after its start.
const (
	closeLimit    = 900 * time.Millisecond
	closeLogLimit = 990 * time.Millisecond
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
// Close also waits for the lines of the [Logger], unless its handler blocks.
func (c *Client) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeLogLimit)
	defer cancel()
	c.disconnect()
	c.step((*machine.Machine).LogCounts)
	c.cfg.logQueue.Flush(ctx)
	return nil
}

func (c *Client) disconnect() {
	ctx, cancel := context.WithTimeout(context.Background(), closeLimit)
	defer cancel()
	go func() { // this step calls the hook, which may block
		defer cancel()
		m := c.driver.Lock()
		m.Close()
		c.markClosed()
		idle := c.driver.Idle()
		c.driver.Unlock()
		awaitClosed(ctx, idle)
		if c.lifelines != nil {
			awaitClosed(ctx, c.lifelines.Stopped())
		}
	}()
	<-ctx.Done()
}

// awaitDisconnect is for a call after Close, which has kept or opened connections. No goroutine may outlast both
// Close and the program's calls, because that would fail a test that looks for leaks, as testing/synctest does.
func (c *Client) awaitDisconnect() {
	var idle <-chan struct{}
	c.step(func(m *machine.Machine) {
		if !m.HasAwaitedWork() {
			idle = c.driver.Idle()
		}
	})
	ctx, cancel := context.WithTimeout(context.Background(), closeLimit)
	defer cancel()
	awaitClosed(ctx, idle)
	c.cfg.logQueue.Flush(ctx)
}

// awaitClosed returns when ch is closed or ctx has ended, and at once if ch is nil.
func awaitClosed(ctx context.Context, ch <-chan struct{}) {
	if ch == nil {
		return
	}
	select {
	case <-ch:
	case <-ctx.Done():
	}
}
