package sim

import "time"

// The faults of this file last for long, and no other fault is drawn meanwhile: they show what one sick node costs.

// beginSickness puts off all other faults, and returns when the sickness ends.
func (s *Sim) beginSickness(n *node, lasts Time) (until Time) {
	until = s.now + lasts
	s.noFaultsUntil = max(s.noFaultsUntil, until)
	s.standstill.sick = nil
	// With a disk that fails at random, or with a patient node, outages have other causes too.
	otherwiseWell := s.well() && s.plan.failedWrites == 0 && s.plan.slowWrites == 0 && !s.plan.patient
	enoughNodes := len(s.nodes) > 2 || (len(s.nodes) == 2 && !s.plan.quorum)
	if otherwiseWell && enoughNodes {
		s.standstill.sick = &sickness{node: n, since: s.now, until: until, servedAt: s.now}
	}
	return until
}

// faultShortStalls stalls a node again and again, as under a CPU limit, each time for less than the failure timeout.
// Another node's machine may be silent all that time.
func (s *Sim) faultShortStalls() {
	n := s.victim()
	lasts := s.between(3*time.Second, 7*time.Second)
	silent := s.another(n)
	if s.chance(0.6) && silent != n && silent.proc != nil {
		silent.proc.pause(lasts)
	}
	s.noFaultsUntil = max(s.noFaultsUntil, s.now+lasts)
	s.stallRepeatedly(n, s.between(heartbeat, 2*heartbeat), failureTimeout, s.now+lasts)
}

// faultLongStalls stalls a node again and again, each time for so long that another node takes over.
func (s *Sim) faultLongStalls() {
	n := s.victim()
	until := s.beginSickness(n, s.sickTime())
	s.stallRepeatedly(n, 2*failureTimeout, s.between(3*time.Second, 5*time.Second), until)
}

// sickTime is mostly short, because a long run costs more.
func (s *Sim) sickTime() Time {
	if s.chance(0.1) {
		return 30 * time.Second
	}
	return s.between(2*time.Second, 5*time.Second)
}

func (s *Sim) stallRepeatedly(n *node, stall, every, until Time) {
	s.logf("n%d stalls for %v in every %v, until %v", n.id, stall, every, until)
	s.standstill.faultAt = s.now
	for at := Time(0); s.now+at < until; at += every {
		s.later(at, func() {
			if n.proc != nil {
				n.proc.stall(stall, true)
			}
		})
	}
}

// faultAbsence cuts a standby off from the active node for long. The active node dies about when the link returns.
func (s *Sim) faultAbsence() {
	active := s.active()
	if active == nil {
		return
	}
	standby := s.another(active)
	lasts := s.between(3*time.Second, 7*time.Second)
	s.logf("cut n%d - n%d for %v", active.id, standby.id, lasts)
	s.cut(active.id, standby.id, lasts)
	s.cut(standby.id, active.id, lasts)
	s.noFaultsUntil = max(s.noFaultsUntil, s.now+lasts+failureTimeout)
	s.later(lasts+s.between(-failureTimeout, failureTimeout), func() {
		s.crash(active)
		s.restart(active, s.anyTime())
	})
}

// faultPacketLoss loses many of the packets between a node and its peers.
func (s *Sim) faultPacketLoss() {
	n := s.victim()
	lasts := s.sickTime()
	s.losePackets(n, pick(s, 0.1, 0.4, 0.4), lasts)
}

func (s *Sim) losePackets(n *node, rate float64, lasts Time) {
	s.logf("n%d loses %.0f %% of its packets for %v", n.id, 100*rate, lasts)
	wasActive := n.proc != nil && n.proc.active()
	until := s.beginSickness(n, lasts)
	if wasActive || n.id == 0 {
		s.standstill.sick = nil // without a quorum, no node can tell that this one is at fault: see edge-cases.md
	}
	n.lossRate, n.lossUntil = rate, until
	for _, o := range s.nodes {
		if o == n {
			continue
		}
		// To the other checks it is a cut.
		for _, way := range [][2]int{{n.id, o.id}, {o.id, n.id}} {
			s.cutBegins(way[0], way[1])
			s.after(lasts, func() { s.cutEnds(way[0], way[1]) })
		}
	}
}

// firstResend is when TCP sends a lost packet again. The time doubles with each loss.
const firstResend = 200 * time.Millisecond

// resendTime is how much later a packet between two hosts arrives, because copies of it were lost.
func (s *Sim) resendTime(from, to int) (late Time) {
	if s.quiet || from >= len(s.nodes) || to >= len(s.nodes) {
		return 0
	}
	for _, n := range []*node{s.nodes[from], s.nodes[to]} {
		for wait := firstResend; s.now+late < n.lossUntil && s.chance(n.lossRate); wait *= 2 {
			late += wait
			s.history.overdueAt = max(s.history.overdueAt, s.now+late) // that may be long after the fault
		}
	}
	return late
}
