package node

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/stile-lock/stile/server/fencing"
	"github.com/stile-lock/stile/server/internal/epochclock"
)

// wallSecond is cluster.Config.Clock. It has no lead: peers would add theirs to it, and the error of one
// clock would echo between the nodes. It is never 0, which means that the clock is unknown.
func (rt *Runtime) wallSecond() uint64 {
	return uint64(max(rt.cfg.Wall().Unix()-fencing.Origin.Unix(), 1))
}

// metClock is cluster.Config.MetClock.
func (rt *Runtime) metClock(second uint64) {
	ahead := rt.cfg.Store.MetClock(second, rt.cfg.Wall())
	if ahead > 0 {
		rt.log.Warn("a peer's clock is ahead: set the clocks of all nodes", slog.Duration("ahead", ahead.Round(time.Second)))
		rt.storeClock()
	}
}

// watchClock stores the clock when it was set, so that the next start has no lead from a corrected error.
func (rt *Runtime) watchClock() {
	if rt.cfg.Store.ClockWasSet() {
		rt.storeClock()
	}
}

// storeClock writes the epoch file again. If that fails, the clock is stored with the next epoch.
func (rt *Runtime) storeClock() {
	go func() { _ = rt.cfg.Store.Remember(context.Background(), fencing.Pair{}) }()
}

// chooseEpoch is for any goroutine.
func (rt *Runtime) chooseEpoch(above uint32) (fencing.Choice, error) {
	if rt.cfg.Quorum != nil && len(rt.peers) > 1 {
		return rt.cfg.Store.ChooseAgreed(above, rt.cfg.Wall())
	}
	return rt.cfg.Store.Choose(above, rt.cfg.Wall())
}

// clockProblems reports epochs that are ahead of this node's clock. known is the highest known epoch.
func (rt *Runtime) clockProblems(known uint32) []string {
	now := rt.cfg.Wall()
	next := max(known, rt.cfg.Store.Second(now))
	lead := fencing.Origin.Add(time.Duration(next) * time.Second).Sub(now)
	if lead <= epochclock.Notable {
		return nil
	}
	return []string{fmt.Sprintf("clock and epochs disagree: the epochs are %v ahead of this node's clock, which shows %s; "+
		"set the clocks of all nodes (NTP), and keep the state directories while this lasts, or tokens will fall",
		lead.Round(time.Minute), now.UTC().Format(time.RFC3339))}
}
