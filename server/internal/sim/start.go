package sim

import (
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// faultLateNetwork restarts a node whose network refuses connections at first, as behind a sidecar
// that starts late. Sometimes only the node's own dials are refused.
func (s *Sim) faultLateNetwork() {
	n := s.victim()
	if !s.crash(n) || n.removed {
		return
	}
	d := pick(s, s.between(0, s.plan.startupTimeout), s.between(0, 4*time.Second))
	incoming := s.chance(0.3)
	n.restarting = true
	s.after(s.anyTime(), func() {
		if n.proc != nil || !n.restarting {
			return
		}
		if s.quiet {
			n.start()
			return
		}
		s.startLate(n, d, incoming)
	})
}

// startLate starts a node whose dials are refused for a time. So are the dials to it, unless incoming.
func (s *Sim) startLate(n *node, d Time, incoming bool) {
	s.logf("the network of n%d refuses connections for %v, incoming ones pass: %v", n.id, d, incoming)
	for _, o := range s.nodes {
		if o != n {
			s.refuse(n, o, d)
		}
		if o != n && !incoming {
			s.refuse(o, n, d)
		}
	}
	s.disturbFor(n.id, s.now+d, true)
	s.ages.delayed(s.now + d)
	restarted := n.disk.epoch.N > 0 && !n.last.alone // otherwise it may be sure of its table (sync-mode.md 4)
	n.start()
	if !s.plan.quorum && len(s.nodes) > 1 {
		s.watchLateStart(n.proc, s.now+d, restarted)
	}
}

func (s *Sim) refuse(from, to *node, d Time) {
	way := s.way(from.id, to.id)
	s.refused[way] = max(s.refused[way], s.now+d)
}

// watchLateStart checks a process for as long as it can dial no peer (priority-failover.md 1).
func (s *Sim) watchLateStart(p *process, until Time, restarted bool) {
	for _, o := range s.nodes {
		if o != p.n {
			until = min(until, s.refused[s.way(p.n.id, o.id)]) // the end of a firewall may come first
		}
	}
	if p.dead || s.now >= until {
		return
	}
	if p.member.Role() == contract.Active {
		s.count("nodes that became active without a network")
		switch {
		case s.now-p.begun < s.plan.startupTimeout:
			s.fail("n%d is active %v after its start, and could dial no peer", p.n.id, s.now-p.begun)
		case restarted && !p.member.Status().Isolated:
			s.fail("n%d could dial no peer since its restart, and is ready", p.n.id)
		}
		return
	}
	s.after(heartbeat/4, func() { s.watchLateStart(p, until, restarted) })
}
