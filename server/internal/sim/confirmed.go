package sim

import (
	"cmp"
	"maps"
	"slices"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
)

// In sync mode, a confirmed change survives if a standby was in sync (guarantees.md). So a node that begins to serve
// must have each such change of a standby within its reach. Otherwise it could grant the key again, and so make the
// loss look like split brain.

// confirmed is the latest answer about a grant that was sent while a standby was in sync.
type confirmed struct {
	standbys []*process
	until    Time // the lease lasts at least that long
	released bool
}

// noteConfirmed is called with each answer that leaves while the nodes of members are in sync.
func (s *Sim) noteConfirmed(p *process, a *answer, members uint) {
	changes := []protocol.Op{protocol.OpAcquire, protocol.OpKeep, protocol.OpFinish, protocol.OpRelease}
	if !slices.Contains(changes, a.kind) || a.term != p.term.number {
		return
	}
	f := s.fates.byToken[a.token]
	released := f.confirmed.released || a.kind == protocol.OpRelease
	f.confirmed = confirmed{until: min(a.ends, f.promised.end), released: released}
	for _, n := range s.alive() {
		if members&(1<<n.id) != 0 && n.proc.position().Term == p.term.epoch {
			f.confirmed.standbys = append(f.confirmed.standbys, n.proc)
		}
	}
}

// checkConfirmed is called with each new mode of a process.
func (s *Sim) checkConfirmed(p *process) {
	if p.mode != contract.Serve || !s.plan.sync {
		return
	}
	ours := p.grants()
	for _, n := range s.alive() {
		q := n.proc
		if !n.isIn(p.peers) {
			continue // its table is never merged (priority-failover.md 7)
		}
		if q == p || q.active() || s.followsAnother(q, p) || !s.reaches(p, q) {
			continue
		}
		theirs := q.grants()
		for _, token := range slices.Sorted(maps.Keys(theirs)) {
			f := s.fates.byToken[token]
			if !slices.Contains(f.confirmed.standbys, q) || s.causeOfEnd(f, theirs[token]) != "" {
				continue
			}
			s.count("confirmed grants checked")
			if s.now < f.confirmed.until && ours[token].until < f.confirmed.until {
				s.fail("n%d serves without %s as %d until %v, which was confirmed, and which its standby n%d has", p.n.id, f.key, token, f.confirmed.until, n.id)
			}
		}
		for _, token := range slices.Sorted(maps.Keys(ours)) {
			f := s.fates.byToken[token]
			if f.confirmed.released && slices.Contains(f.confirmed.standbys, q) {
				s.fail("n%d serves with %s as %d, whose release was confirmed, and is known to its standby n%d", p.n.id, f.key, token, n.id)
			}
		}
	}
}

// followsAnother reports whether q may be on the other side of a split: a node other than p is active, and has q's table
// or a link to q. Or such a node has just ended, which q can't know yet.
func (s *Sim) followsAnother(q, p *process) bool {
	if s.now < q.inSplitUntil {
		return true
	}
	return slices.ContainsFunc(s.alive(), func(n *node) bool {
		o := n.proc
		return o != p && o.active() && (o.position().Term == q.position().Term || s.linked(q, o))
	})
}

// noteEndOfSplit is called when an active process ends, or hands off its role. If it was one of two active nodes, its standbys
// may still name it, and its changes are those of a split brain (guarantees.md).
func (s *Sim) noteEndOfSplit(p *process) {
	isRival := func(n *node) bool { return n.proc != p && n.proc.active() }
	if !slices.ContainsFunc(s.alive(), isRival) {
		return
	}
	for _, n := range s.alive() {
		if n.proc != p && s.linked(n.proc, p) {
			n.proc.inSplitUntil = s.now + failureTimeout
		}
	}
}

// reaches reports whether the link between two processes has worked for a failure timeout, however slowly.
func (s *Sim) reaches(p, q *process) bool {
	both := uint(1<<p.n.id | 1<<q.n.id)
	broken := slices.ContainsFunc(s.disturbed, func(d disturbance) bool {
		return d.cut && d.to > s.now-failureTimeout && d.nodes&both == d.nodes
	})
	cut := s.cuts[s.way(p.n.id, q.n.id)]+s.cuts[s.way(q.n.id, p.n.id)] > 0
	awake := !q.paused && s.now-cmp.Or(q.wokeAt, q.begun) > failureTimeout
	return awake && !broken && !cut && s.linked(p, q)
}
