package sim

import (
	"slices"
)

// In sync mode, only a node that may lack confirmed changes waits for its missing peers, and for no longer than the peer
// wait (sync-mode.md 4). The checks of standstill.go allow no other wait.

// following says when a process was a standby in sync, with no fault that could have made it doubt that.
type following struct {
	term         *term
	since, until Time
}

// noteFollowers is called by the monitor.
func (s *Sim) noteFollowers() {
	active := s.active()
	if active == nil || active.proc.paused || s.splitNodes != 0 || s.now-s.history.overdueAt < failureTimeout {
		return
	}
	a := active.proc
	for _, id := range s.statusOf(a).InSync {
		p := s.nodes[id].proc
		if p == nil || !s.talk(p, a) || p.position().Term != a.term.epoch || !p.n.disk.tableWorks() || !s.steady(a.n, p.n) {
			continue
		}
		if p.following.term != a.term || s.now-p.following.until > monitorEvery {
			p.following = following{term: a.term, since: s.now}
		}
		p.following.until = s.now
	}
}

// knowsAll reports whether the process must know that it has all confirmed changes: it was in sync until the last active
// node ended, and nothing has happened to it since.
func (s *Sim) knowsAll(p *process) bool {
	f := &p.following
	if f.term == nil || f.term != s.terms[len(s.terms)-1] || !f.term.by.dead || s.plan.mixed {
		return false
	}
	ended := f.term.by.endedAt
	untilTheEnd := f.until-f.since >= 3*heartbeat && ended-f.until <= monitorEvery
	troubled := slices.ContainsFunc(s.disturbed, func(d disturbance) bool {
		return d.nodes&(1<<p.n.id) != 0 && d.to >= ended-failureTimeout && (!d.cut || d.from < ended)
	})
	return untilTheEnd && !troubled && !f.term.by.stopping && p.needlessTakeovers < 2
}

func (s *Sim) missesAPeer(p *process) bool {
	return slices.ContainsFunc(s.nodes, func(n *node) bool {
		return n != p.n && n.isIn(p.peers) && !s.talksTo(p, n)
	})
}

// mayAwaitPeers reports whether the process may still wait for a peer that is missing, or that has a later table and can't
// become active with it.
func (s *Sim) mayAwaitPeers(p *process) bool {
	if !p.stores() {
		// It can't be told that a peer waits, and gives that peer its turn.
		return slices.ContainsFunc(s.alive(), func(n *node) bool { return n.proc.stores() && s.mayAwaitPeers(n.proc) })
	}
	missing := s.missesAPeer(p) || slices.ContainsFunc(s.alive(), func(n *node) bool {
		q := n.proc
		return p.position().Compare(q.position()) < 0 && (!q.healthy() || s.missesAPeer(q))
	})
	since := max(s.standstill.faultAt, s.standstill.activeAt, s.standstill.relinkedAt, p.wokeAt)
	return missing && s.now-since <= s.plan.peerWait && !s.knowsAll(p)
}

// noteGap is called when a term begins without a handoff.
func (s *Sim) noteGap(p *process, r *term) {
	hasMore := func(n *node) bool { return n != p.n && r.base.Compare(n.proc.position()) < 0 }
	if s.knowsAll(p) && !slices.ContainsFunc(s.alive(), hasMore) {
		s.count("takeovers that must not wait")
		return
	}
	s.gaps = append(s.gaps, gap{r.base, r.epoch})
}
