package sim

import (
	"slices"
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/epochclock"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
)

// maxLead is how far an epoch may be ahead of the true time. Clocks are fast by an hour at most, but
// each that is set while its node is down can add to that. Slow clocks are wrong by far more.
const maxLead = 24 * time.Hour

// initClock gives a process the time that its epochs come from, as package fencing does.
func (p *process) initClock(cfg *cluster.Config) {
	d := &p.n.disk
	d.time, d.reading = epochclock.Resume(d.saved, p.reading()), p.reading
	cfg.Clock = func() uint64 { return uint64(max(p.reading().Wall/time.Second, 1)) }
	cfg.MetClock = func(second uint64) { d.time.Meet(uint32(second), p.reading()) }
}

func (p *process) reading() epochclock.Reading {
	return epochclock.Reading{Wall: p.s.plan.wall + p.s.now + p.n.clockOffset, Monotonic: p.clock()}
}

// epochTime is the time from which the process takes an epoch now.
func (p *process) epochTime() time.Time {
	now := p.reading()
	return fencing.Origin.Add(now.Wall + p.n.disk.time.Lead(now))
}

// save returns the content of the epoch file, and checks that the epoch is near the true time.
func (d *disk) save(e replication.Epoch) epochclock.Saved {
	lead := time.Duration(e.N)*time.Second - d.s.plan.wall - d.s.now
	if lead > maxLead {
		d.s.fail("the epoch %v is %v ahead of the true time", e, lead)
	}
	d.time.Learn(e.N, d.reading())
	return d.time.Save(e.N, d.reading())
}

// A process may take mostOvertakes epochs within overtakePeriod because another node knows a higher one. Two active
// nodes that outbid each other freely would take one in each round trip, and their epochs would run ahead of the clock.
const (
	mostOvertakes  = 20
	overtakePeriod = 10 * time.Second
)

// checkOvertake is called with each such epoch.
func (s *Sim) checkOvertake(p *process) {
	p.overtakes = append(p.overtakes, s.now)
	p.overtakes = slices.DeleteFunc(p.overtakes, func(at Time) bool { return at < s.now-overtakePeriod })
	if len(p.overtakes) > mostOvertakes {
		s.fail("n%d outbids another node: it has taken %d epochs since %v", p.n.id, len(p.overtakes), p.overtakes[0])
	}
}

// faultSlowClock boots a machine with a clock that is far behind. The clock is corrected later, whether
// the process runs then or not.
func (s *Sim) faultSlowClock() {
	n := s.victim()
	if !s.crash(n) {
		return
	}
	s.restart(n, s.anyTime())
	// Without its latest epoch a node depends on its clock, and stiled refuses to start with such a clock.
	if n.disk.epoch.N == 0 || n.disk.epoch.N < n.taken || n.clockOffset < -maxLead {
		return
	}
	right := n.clockOffset
	n.clockOffset = []time.Duration{-56 * 365 * maxLead, -300 * maxLead}[n.id%2]
	s.logf("the clock of n%d is %v off", n.id, n.clockOffset)
	s.after(s.between(0, 8*time.Second), func() {
		n.clockOffset = max(n.clockOffset, right)
		s.logf("the clock of n%d is corrected", n.id)
	})
}
