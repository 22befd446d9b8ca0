package client

import (
	"context"
	"slices"
	"time"
)

// endBlock returns the result of a block whose work has ended (SPEC.md 13.32).
func (l *lock) endBlock(ctx context.Context, failed bool) *failure {
	c := l.c
	c.mu.Lock()
	lost := l.lost
	c.mu.Unlock()
	var result *failure
	if !failed || !c.f.FailedWorkKeepsLock {
		result = l.leave(ctx)
	}
	switch {
	case failed:
		return fail("other", "yes", "the work failed")
	case lost && !c.f.BlockHidesTheLoss:
		return fail("not_held", "no", "")
	}
	return result
}

// leave ends a block, and waits for the answers to its releases unless SPEC.md 13.24 allows otherwise.
func (l *lock) leave(ctx context.Context) *failure {
	c, all := l.c, append([]*lock{l}, l.others...)
	c.mu.Lock()
	fast := (c.fast || c.f.AlwaysFast) && (len(all) == 1 || !c.f.SetsWait) &&
		(time.Until(l.expires) >= time.Second || c.f.FastAtTheEnd) && time.Since(l.grantedAt) <= time.Second &&
		(l.losses == c.losses || c.f.FastAfterALoss) && (l.redirects == c.redirects || c.f.FastAfterARedirect)
	c.mu.Unlock()
	for _, l := range all {
		if fast && !c.f.NeverFast {
			l.releaseFast()
		} else if f := l.release(ctx); f != nil {
			return f
		}
	}
	return nil
}

// releaseFast returns when the release is written.
func (l *lock) releaseFast() {
	c := l.c
	ctx, ended := context.WithCancel(context.Background())
	l.fastEnded = ctx.Done()
	c.countFastReleases(1)
	go func() {
		defer ended()
		defer c.countFastReleases(-1)
		if c.f.FastUnwritten {
			time.Sleep(20 * time.Millisecond)
		}
		if !c.f.FastOnce {
			_ = l.release(context.Background())
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if l.origin.live {
			l.origin.send("R", l.key, "R "+l.key+" "+l.token, nil).token = l.token
		}
	}()
	if !c.f.FastUnwritten {
		c.wait(time.Now().Add(5*time.Second), ctx.Done(), func() bool { return c.written["R "+l.key+" "+l.token+"\n"] })
	}
}

func (c *Client) countFastReleases(more int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fastReleases += more
	c.broadcast()
}

// awaitFastReleases comes before the client closes.
func (c *Client) awaitFastReleases() {
	c.wait(time.Now().Add(time.Second), nil, func() bool { return c.fastReleases == 0 })
}

// releasing returns the connection that owes the answer to a release of the key, if an acquire may follow it.
func (a *acquire) releasing() *conn {
	i := slices.IndexFunc(a.c.slots, func(s *slot) bool {
		n := s.conn
		return n != nil && n.live && !n.silent && !s.spare && !a.tried[n] && len(n.pend["R "+a.key]) > 0
	})
	if i < 0 || a.c.f.OvertakesARelease || a.c.f.FollowsOnlyIfFast && !a.c.fast {
		return nil
	}
	return a.c.slots[i].conn
}
