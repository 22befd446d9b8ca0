package sim

import (
	"math"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// A lease may end late by the time in which no node was active, by a margin for each takeover or merge, and by the time
// that its change was on the way to the node (edge-cases.md).

const (
	// takeoverMargin is for a node that waits out the failure timeout beside a living active node.
	takeoverMargin = 2 * failureTimeout
	// longestCatchUp is how old the records may be that a standby gets from the log when it returns.
	longestCatchUp = 2 * failureTimeout
	// handoffMargin is for the drift of clocks, and for a packet that is late.
	handoffMargin = 400 * time.Millisecond
)

// lateness says when the lease of a grant must end at the latest.
type lateness struct {
	set   bool
	end   Time // without the allowance of the run
	delay Time // for which a change of the grant was on its way
}

// promise notes an end of the lease. allowance is what the run has excused before, which does not count for this lease.
// A renewal may be lost, so one that shortens the lease changes nothing.
func (l *lateness) promise(end, allowance Time) {
	if !l.set {
		l.set, l.end = true, math.MinInt64
	}
	l.end = max(l.end, end-allowance)
}

// checkLateness is called with each grant in the table of a process.
func (s *Sim) checkLateness(p *process, f *fate, until Time) {
	if p.mode != contract.Serve {
		return
	}
	latest := f.lateness.end + s.allowance + f.lateness.delay + monitorEvery
	latest = max(latest, s.tookOverAt+takeoverMargin) // the node may not know that the lease has ended elsewhere
	if until > latest {
		s.fail("n%d ends the lease of %s as %d at %v, which is %v later than outages and takeovers explain", p.n.id, f.key, f.token, until, until-latest)
	}
}

// allowOutage is called by the monitor.
func (s *Sim) allowOutage() {
	if !s.served() {
		s.allowance += monitorEvery
	}
}

// allowTakeover is called when a term begins, and when a merge ends.
func (s *Sim) allowTakeover(handedOff bool) {
	s.tookOverAt = s.now
	if handedOff {
		s.allowance += handoffMargin
		return
	}
	s.allowance += takeoverMargin
}

// served reports whether some node answers clients.
func (s *Sim) served() bool {
	for _, n := range s.nodes {
		if n.proc != nil && !n.proc.paused && n.proc.mode == contract.Serve {
			return true
		}
	}
	return false
}
