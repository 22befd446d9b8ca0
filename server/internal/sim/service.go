package sim

import (
	"slices"
	"strings"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// A cluster without a fault gives full service.

// service is the state of these checks.
type service struct {
	lackSince Time // since when there has been no full service
	wellSince Time
	partLost  Time // when a link last broke during a merge

	slowDataUntil Time // data is on its way over a slow link, also if the faults have ended early
}

// wellFor is for how long a cluster without a fault may serve no client, or have no
// standby in sync: the time to notice that, and to copy a table.
const wellFor = 10 * heartbeat

// checkService fails if clients are not served, or no standby is in sync, long after
// the last fault.
func (s *Sim) checkService() {
	v := &s.service
	if !s.well() {
		v.wellSince = s.now
	}
	lacks := s.lacksService()
	if lacks == "" {
		v.lackSince = s.now
	}
	since := max(v.lackSince, v.wellSince, v.slowDataUntil)
	if v.partLost > 0 {
		since = max(since, v.partLost+lostPartWait)
	}
	var backoff Time // of any node, because the one that has waited may hand off its role right after the merge
	for _, n := range s.alive() {
		backoff = max(backoff, n.proc.mergeBackoff(), n.proc.longerTurn(since))
	}
	if s.now-since > wellFor+backoff {
		s.fail("all nodes have been well and linked since %v, and %s", v.wellSince, lacks)
	}
}

// lostPartWait is when an offer begins again after a part was lost (priority-failover.md 7).
const lostPartWait = 2 * failureTimeout

// noteBrokenLink is called when a connection between nodes ends. It may have had a part of an offer.
func (s *Sim) noteBrokenLink() {
	if slices.ContainsFunc(s.alive(), func(n *node) bool { return n.proc.merges }) {
		s.service.partLost = s.now
	}
}

// checkBlame fails if a node blames the MTU although the network has long been sound.
func (s *Sim) checkBlame(p *process, reason string) {
	sound := !s.plan.scripted && s.now-s.service.wellSince > lostPartWait
	if sound && strings.Contains(reason, "MTU") {
		s.fail("all nodes have been well and linked since %v, and n%d says: %s", s.service.wellSince, p.n.id, reason)
	}
}

// lacksService returns why there is no full service, or an empty text.
func (s *Sim) lacksService() string {
	for _, n := range s.nodes {
		if n.proc == nil || !n.proc.active() {
			continue
		}
		switch {
		case n.proc.mode != contract.Serve:
			return address(n.id) + " is active, in mode " + n.proc.mode.String()
		case n.proc.durability.IsSync() && len(n.proc.peers) > 1 && len(s.statusOf(n.proc).InSync) == 0:
			return "nobody is in sync with " + address(n.id)
		}
		return ""
	}
	return "nobody is active"
}

// well reports whether all nodes run without a fault and have links to each other.
func (s *Sim) well() bool {
	nodes := s.expected()
	for _, n := range nodes {
		p := n.proc
		if p == nil || p.paused || p.stopping || len(n.disk.pending) > 0 || n.disk.logHangs > s.now || s.plan.quorum && p.quorum.Engine().InDoubt || s.statusOf(p).CannotPersist {
			return false // with a disk that fails, or is slow, no standby can follow a new epoch
		}
		if (p.stores() && !n.disk.tableWorks()) || s.now < n.delay.until {
			return false
		}
		for _, o := range nodes {
			i, j := n.id, o.id
			if i != j && (o.proc == nil || !s.linked(p, o.proc) || s.cuts[s.way(i, j)] > 0 || s.now < max(s.slow[s.way(i, j)], s.lossy[s.way(i, j)])) {
				return false
			}
		}
	}
	return true
}

// mergeBackoff is how long the process puts off a merge after those that have failed (priority-failover.md 7).
func (p *process) mergeBackoff() Time {
	if p.failedMerges == 0 {
		return 0
	}
	return contract.Doubled(failureTimeout, p.failedMerges-1)
}

// longerTurn is how much later than usual the process becomes a candidate, if it stood aside at that time. It waits for
// its own failure timeout (quorum.md 1), and wellFor includes only the usual failure timeout.
func (p *process) longerTurn(at Time) Time {
	if at >= p.asideUntil {
		return 0
	}
	return p.n.failureTimeout - failureTimeout
}
