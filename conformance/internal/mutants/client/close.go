package client

import (
	"context"
	"maps"
	"slices"

	"github.com/stile-lock/stile/conformance/testee"
)

// This file has as much of SPEC.md 13.31 as the scenarios need: a client with an outstanding lock stays
// as it is until that lock is released.

func (d *driver) close(c *Client) {
	d.mu.Lock()
	d.closed = true
	locks := slices.Collect(maps.Values(d.locks))
	d.mu.Unlock()
	c.mu.Lock()
	outstanding := slices.DeleteFunc(locks, func(l *lock) bool { return l == nil || l.released || l.lost || l.detached })
	if d.f.CloseStopsTimers {
		for _, l := range outstanding {
			l.lost = true
		}
	}
	c.mu.Unlock()
	switch {
	case len(outstanding) == 0:
		d.shutDown(c)
	case d.f.exit == closeResets:
		d.lifeline.end(true)
	case d.f.exit == closeReleases:
		_ = outstanding[0].release(context.Background()) // the scenario sees it
	}
}

func (d *driver) isClosed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.closed
}

func (d *driver) releaseAfterClose(ctx context.Context, c *Client, l *lock) testee.Reply {
	if d.f.exit != noReleaseAfterClose {
		_ = l.release(ctx) // the call reports the closing either way
	}
	if d.f.exit != outlastsTheRelease {
		d.shutDown(c)
	}
	return describe(fail("closed", "maybe", ""))
}

func (d *driver) shutDown(c *Client) {
	d.lifeline.end(d.f.exit != closesInOrder)
	if !d.f.StaysOpen {
		c.awaitFastReleases()
		c.close()
	}
}
