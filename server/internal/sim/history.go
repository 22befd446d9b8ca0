package sim

import (
	"slices"

	"github.com/stile-lock/stile/server/internal/core/history"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// historyChecks is the state of the checks of the history and the audit log.
type historyChecks struct {
	overdueAt Time // when a packet between nodes was last so late that a peer may seem not to respond

	audited  map[ending]history.Grant // the line of each in the audit logs, in quorum mode
	standing map[uint64]auditedEnd    // by token, without a quorum: who has audited its end, if nobody has renewed it since
	enders   map[uint64][]*process    // by token: those that have ended the grant in their table
}

// auditedEnd says who has recorded the end of a grant, and when.
type auditedEnd struct {
	by        *process
	at        Time
	uncertain bool
}

// ending names the end of a grant. A record may have a second one, by an operator.
type ending struct {
	token    uint64
	finished bool
}

// audit takes a line of the audit log.
func (p *process) audit(key []byte, g history.Grant) {
	s := p.s
	s.logf("n%d: audit: %s as %d is %v, finished %v, uncertain %v", p.n.id, key, g.Token, g.How, g.Finished, g.Uncertain)
	if !s.plan.quorum {
		s.checkMarked(p, &g)
		return
	}
	s.count("endings audited")
	if p.log == nil {
		s.count("endings audited after a step-down")
	}
	end := ending{g.Token, g.Finished}
	if first, again := s.history.audited[end]; again {
		s.fail("the audit logs have two endings of %d: %v, and %v at n%d", g.Token, first.How, g.How, p.n.id)
	}
	s.history.audited[end] = g
	if _, known := s.agreed.ended[tokenName(g.Token)]; !known && !g.Finished {
		s.agreed.ended[tokenName(g.Token)] = s.now // checkAgreed fails if a later answer has the grant
	}
}

// checkMarked fails if a node records an ending as certain while a node of a later term serves, or the expiry of a
// grant that has ended before.
func (s *Sim) checkMarked(p *process, g *history.Grant) {
	// A process that has died may have taken its last changes with it. One that has started since knows of no split brain
	// (edge-cases.md, "Entries after a failure").
	first := s.history.standing[g.Token]
	missedSplit := first.uncertain && p.begun > first.at
	mustKnow := first.by != nil && !first.by.dead && !missedSplit && !s.hidden(first.by, p)
	if mustKnow && g.How == locktable.Expired && !g.Uncertain {
		s.fail("n%d records the expiry of %d as certain, and n%d has recorded its end before", p.n.id, g.Token, first.by.n.id)
	}
	if !g.Finished {
		s.history.standing[g.Token] = auditedEnd{p, s.now, g.Uncertain}
	}
	if g.Uncertain {
		s.count("endings marked as uncertain")
		since := s.now - Time(g.Until-g.Since) - 2*failureTimeout
		_, _, calm := s.single(since)
		if calm && s.history.overdueAt <= max(since, 0) && s.well() && s.sides() == 1 {
			s.fail("n%d marks the end of %d as uncertain, and there was no fault", p.n.id, g.Token)
		}
		return
	}
	for _, n := range s.alive() {
		q := n.proc
		deposed := q != p && q.active() && q.term.number > p.term.number
		if deposed && !s.hidden(q, p) {
			s.fail("n%d records the end of %d as certain, and n%d has taken its role", p.n.id, g.Token, n.id)
		}
	}
}

// noteEnder is called with each change of an active node.
func (s *Sim) noteEnder(p *process, c *locktable.Change) {
	if c.Kind == locktable.GrantKept {
		delete(s.history.standing, c.Token)
	}
	if c.Kind == locktable.GrantEnded || c.Kind == locktable.GrantUndone || c.Record {
		s.history.enders[c.Token] = append(s.history.enders[c.Token], p)
	}
}

// checkHistories is called in the end. In quorum mode all nodes tell the same of each grant, and the audit logs
// have each grant that a client knows of, unless the node that ended it could not find out.
func (s *Sim) checkHistories() {
	if !s.plan.quorum {
		return
	}
	for _, n := range s.alive() {
		seen := make(map[ending]bool)
		for _, sh := range n.proc.shards {
			sh.history.Each(func([]byte) bool { return true }, func(_ []byte, g *history.Grant) {
				end := ending{g.Token, g.Finished}
				line, audited := s.history.audited[end]
				contradicts := audited && line.How != g.How
				if seen[end] || contradicts {
					s.fail("the history of n%d has two endings of %d: %v, and %v", n.id, g.Token, g.How, line.How)
				}
				seen[end] = true
			})
		}
	}
	for i := range s.plan.keys {
		for _, h := range s.holds["k"+tokenName(uint64(i))] {
			_, ended := s.history.audited[ending{h.token, false}]
			_, finished := s.history.audited[ending{h.token, true}]
			excused := slices.ContainsFunc(s.history.enders[h.token], func(p *process) bool { return p.dead || p.logReplaced })
			if !ended && !finished && !excused {
				s.fail("no audit log has the end of %s as %d", h.key, h.token)
			}
		}
	}
}

// hidden reports whether p can't know that q is active (edge-cases.md). Nobody can tell a process that has ended from
// one that has started again behind a firewall. Nor does p miss a node that is not in its list.
func (s *Sim) hidden(q, p *process) bool {
	lately := s.now - 2*failureTimeout
	firewall := max(s.refused[s.way(p.n.id, q.n.id)], s.refused[s.way(q.n.id, p.n.id)]) > lately
	return q != p && (q.begun > lately || firewall || s.justBegun(q, p) || !q.n.isIn(p.peers))
}

// justBegun reports whether q may have taken over while p still heard it, because their link had lost or delayed packets. Then p
// trusts q's last heartbeat for three heartbeats (edge-cases.md, "Entries after a failure"). After a clean cut, p doubts q before the takeover.
func (s *Sim) justBegun(q, p *process) bool {
	healed := max(q.term.healedAt[s.way(p.n.id, q.n.id)], q.term.healedAt[s.way(q.n.id, p.n.id)])
	latePackets := max(p.n.lossUntil, q.n.lossUntil, p.n.delay.until, q.n.delay.until, healed) > q.term.began-failureTimeout
	return latePackets && s.now-q.term.began <= 3*heartbeat
}
