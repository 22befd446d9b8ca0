package sim

import (
	"cmp"
	"slices"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// The causes for which sync mode may lose a confirmed change (guarantees.md). A restart is none of them.
const (
	splitBrain    = "split brain"
	allGone       = "all nodes with the change have lost it or stay away"
	newCluster    = "an empty node has taken itself for a new cluster"
	withoutTable  = "a node stores nothing"
	releaseUndone = "a power cut has undone a release"
)

// contacts is what a process can know of the other nodes, by node.
type contacts struct {
	heard moments // when the node sent the latest message that has arrived here
	news  moments // the same, or that has arrived at a peer before that peer sent one
	met   moments // when the link last worked
	up    moments // since when the node has accepted the dials of this process; 0: it refuses them

	beganEmpty bool // without an epoch file and a table
	metTable   bool // it has had a working link to a node with a table
}

// moments has a time for each node of a run.
type moments [mostNodes]Time

const mostNodes = 8

// hear is called when a message arrives. theirs is what its sender had heard when it sent the message.
func (c *contacts) hear(from int, sent Time, theirs *moments) {
	c.heard[from] = sent
	c.news[from] = max(c.news[from], sent)
	for id, at := range theirs {
		c.news[id] = max(c.news[id], at)
	}
}

// noteContacts is called by the monitor.
func (s *Sim) noteContacts(p *process) {
	c := &p.contacts
	for _, o := range s.nodes {
		q := o.proc
		if q == nil || s.now < s.refused[s.way(p.n.id, o.id)] {
			c.up[o.id] = 0
			continue
		}
		if c.up[o.id] == 0 {
			c.up[o.id] = s.now
		}
		if s.talk(p, q) {
			c.met[o.id] = s.now
			c.metTable = c.metTable || q.position() != replication.Position{}
		}
	}
}

func (s *Sim) talksTo(p *process, n *node) bool { return n.proc != nil && s.talk(p, n.proc) }

// talk reports whether two processes have lately heard each other over links that are still up.
func (s *Sim) talk(p, q *process) bool {
	out, in := p.outs[q.n.id], p.ins[q.n.id]
	if out == nil || in == nil || !out.aUp || !in.bUp || out.b != q || q.stopping {
		return false
	}
	return s.now-min(p.contacts.heard[q.n.id], q.contacts.heard[p.n.id]) < 2*heartbeat
}

// causeAtAnswer returns why a change that is confirmed now may be lost, or an empty text.
func (s *Sim) causeAtAnswer() string {
	switch {
	case s.splitNodes != 0:
		return splitBrain
	case s.mixed():
		return withoutTable
	}
	return ""
}

// mixed reports whether some node of a cluster in sync mode stores no table, or will start without one.
func (s *Sim) mixed() bool {
	return s.plan.forgets || slices.ContainsFunc(s.nodes, func(n *node) bool { return n.storesNothing && (n.proc != nil || !n.removed) })
}

// causeOfLoss returns why the active process may lack the latest confirmed change of the grant, or an empty text.
func (s *Sim) causeOfLoss(p *process, f *fate) (cause string) {
	d := &f.debt
	switch {
	case !p.stores():
		cause = withoutTable // a removed node may come back with its old settings
	case s.splitNodes != 0 && (f.rivalled || f.crowded) && !d.released && p.hasMerged:
		cause = splitBrain // the merge has given its place to a holder of the other side
	case f.rivalled && !d.released && p.hasMerged && s.causeOfRival(f) != "":
		cause = s.causeOfRival(f)
	case p.tookOverUnaware(d.by.n, d.at) || p.tookOverBeside(d.by) || p.tookOverOnLossyLink(d):
		cause = splitBrain
	case d.released && p.hasMerged && s.isInGap(d.position):
		cause = allGone // the cluster has gone on without the release, and has merged an older table since
	case d.released && d.by.n.boot != d.boot && d.by.store.flushedAt < d.at:
		cause = releaseUndone
	default:
		cause = s.causeOfAbsence(p, f)
	}
	if cause != "" {
		s.count("confirmed changes lost: " + cause)
	}
	return cause
}

// causeOfRival returns why the node that made the grant had lost an earlier one of the key, or an empty text. If that one
// has the greater token, it wins the merge when its node returns.
func (s *Sim) causeOfRival(f *fate) string {
	others := s.fates.byKey[f.key]
	for _, o := range others[:slices.Index(others, f)] {
		if o.token > f.token {
			return cmp.Or(o.debt.cause, allGone)
		}
	}
	return ""
}

// tookOverUnaware reports whether the process ran, and has heard nothing of what a node did at that time or later: neither
// from the node, nor from another standby (sync-mode.md 3).
func (p *process) tookOverUnaware(n *node, at Time) bool {
	news := p.contacts.news[n.id]
	return n != p.n && news > 0 && news < at-heartbeat && p.longPauseAt < news+failureTimeout
}

// tookOverOnLossyLink reports whether the node that has confirmed a change is still active, behind a link that has lost
// packets since. Some of its messages may have arrived, but not those that leave the process out.
func (p *process) tookOverOnLossyLink(d *debt) bool {
	q := d.by
	return q != p && !q.dead && q.active() && max(p.n.lossUntil, q.n.lossUntil) > d.at && !p.s.talk(p, q)
}

// tookOverBeside reports whether the process and another one were both standbys, and have each taken over without a link
// to the other (priority-failover.md 1).
func (p *process) tookOverBeside(q *process) bool {
	began := q.term.began
	ranThen := q != p && p.begun < began && p.longPauseAt < began && !p.beganRestored()
	return ranThen && p.term.base.Term == q.term.base.Term && p.contacts.met[q.n.id] < began+2*heartbeat && !p.s.talksTo(p, q.n)
}

// causeOfAbsence returns why the process can do without all nodes that have the change, or an empty text.
func (s *Sim) causeOfAbsence(p *process, f *fate) string {
	d, cause := &f.debt, allGone
	for _, n := range s.nodes {
		confirmed := n == d.by.n && n.disk.directory == d.directory
		switch {
		case !confirmed && (n == p.n || d.released || !f.honours(n.copies())):
		case n == p.n:
			return ""
		case !n.isIn(p.peers): // priority-failover.md 7
		case s.now-max(p.begun, p.contacts.met[n.id]) > s.plan.peerWait-2*heartbeat:
		case p.term.waited > s.plan.peerWait-2*heartbeat && p.failedMerges > 0: // sync-mode.md 4
		case p.seemsNew(n):
			cause = newCluster
		default:
			return ""
		}
	}
	return cause
}

// seemsNew reports whether the process may take a node for one that was never started (sync-mode.md 4). A dial that
// finds no answer takes a failure timeout.
func (p *process) seemsNew(n *node) bool {
	c := &p.contacts
	refusesNow := n.proc == nil || p.s.now < p.s.refused[p.s.way(p.n.id, n.id)] // the monitor may not have seen that yet
	refuses := refusesNow || c.up[n.id] == 0 || p.s.now-c.up[n.id] < failureTimeout+2*heartbeat
	return c.beganEmpty && !c.metTable && refuses
}

// noteSplit is called when a term begins. Split brain begins if another node is active. It also does if that node has gone on
// as the active node out of the process's hearing, or was taken for one that was never started, and may resume after a restart
// (sync-mode.md 4).
func (s *Sim) noteSplit(p *process) {
	for _, r := range slices.Backward(s.terms) {
		q := r.by
		stillActive := !q.dead && q.active()
		wasHidden := q.n != p.n && q.endedAt-max(p.contacts.news[q.n.id], p.begun) > 2*heartbeat
		mayComeBack := s.now-q.endedAt < s.plan.peerWait && !s.talksTo(p, q.n)
		outlived := r == s.terms[len(s.terms)-1] && q.dead && mayComeBack && (wasHidden || p.seemsNew(q.n))
		if q != p && (stillActive || outlived) {
			s.splitNodes |= 1<<p.n.id | 1<<q.n.id
		}
		if p.log.Term().Less(r.epoch) {
			r.outranksLater = true
			s.splitNodes |= 1<<len(s.nodes) - 1 // any node may have a table that seems to be later (sync-mode.md 5)
		}
	}
}

// noteReunion is called by the monitor. Split brain ends when both sides have stored the same table.
func (s *Sim) noteReunion() {
	active := s.active()
	if s.splitNodes == 0 || active == nil {
		return
	}
	for _, n := range s.nodes {
		q := n.proc
		follows := q != nil && !q.diverged && q.position().Term == active.proc.term.epoch && (!q.stores() || q.store.idle())
		ofTheLoser := q != nil && active.proc.term.epoch.Less(q.position().Term)
		if ofTheLoser || (s.splitNodes&(1<<n.id) != 0 && !follows) {
			return
		}
	}
	if s.sides() == 1 && active.proc.mode == contract.Serve {
		s.splitNodes, s.reunitedAt = 0, s.now
	}
}
