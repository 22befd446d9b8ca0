package clusterloop

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/epochclock"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
)

// wallSecond is cluster.Config.Clock. It leaves out the lead that the store adds for a peer whose clock is ahead. Otherwise the
// peers would add their leads to this node's, and the error of one clock would echo between the nodes. The result is never 0,
// because 0 stands for an unknown clock.
func (l *Loop) wallSecond() uint64 {
	return uint64(max(l.cfg.Wall().Unix()-fencing.Origin.Unix(), 1))
}

// metClock is cluster.Config.MetClock.
func (l *Loop) metClock(second uint64) {
	ahead := l.cfg.Store.MetClock(second, l.cfg.Wall())
	if ahead > 0 {
		l.cfg.Log.Warn("a peer's clock is ahead: set the clocks of all nodes", slog.Duration("ahead", ahead.Round(time.Second)))
		l.storeClock()
	}
}

// watchClock stores the wall clock after somebody has set it. Otherwise the next start would still be ahead by the error
// that was corrected.
func (l *Loop) watchClock() {
	if l.cfg.Store.ClockWasSet() {
		l.storeClock()
	}
}

// storeClock writes the epoch file again. If that fails, the clock is stored with the next epoch.
func (l *Loop) storeClock() {
	go func() { _ = l.cfg.Store.Remember(context.Background(), fencing.Pair{}) }()
}

// chooseEpoch returns an epoch above the number. Any goroutine may call it.
func (l *Loop) chooseEpoch(above uint32) (fencing.Choice, error) {
	if l.cfg.Durability == contract.Quorum && len(l.peers) > 1 {
		return l.cfg.Store.ChooseAgreed(above, l.cfg.Wall())
	}
	return l.cfg.Store.Choose(above, l.cfg.Wall())
}

// clockProblems reports epochs that are ahead of this node's clock. known is the highest known epoch.
func (l *Loop) clockProblems(known uint32) []string {
	now := l.cfg.Wall()
	next := max(known, l.cfg.Store.Second(now))
	lead := fencing.Origin.Add(time.Duration(next) * time.Second).Sub(now)
	if lead <= epochclock.Notable {
		return nil
	}
	return []string{fmt.Sprintf("clock and epochs disagree: the epochs are %v ahead of this node's clock, which shows %s; "+
		"set the clocks of all nodes (NTP), and keep the state directories while this lasts, or tokens will fall; "+
		"if the clocks are right, a clock was ahead in the past, or the cluster was founded with --force-new-cluster more than once",
		lead.Round(time.Minute), now.UTC().Format(time.RFC3339))}
}
