package sim

import (
	"maps"
	"slices"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// In sync mode, a node that serves has every confirmed change, whichever nodes have crashed, stopped or lost power
// (sync-mode.md). These checks know only what clients were told, and what the tables have. causes.go has the exceptions.

// debt is what the cluster owes to the holder of a grant, after the latest answer about that grant.
type debt struct {
	by              *process // that has sent the answer; nil: there was none
	at              Time
	position        replication.Position // of its table then
	directory, boot int                  // of that process's node then

	until            Time // the lease lasts at least that long
	record, released bool
	cause            string // for which the change may be lost; empty: there is none
	listed           bool   // in Sim.debts
}

// noteDebt is called with each answer that leaves in sync mode.
func (s *Sim) noteDebt(p *process, a *answer) {
	changes := []protocol.Op{protocol.OpAcquire, protocol.OpKeep, protocol.OpFinish, protocol.OpRelease}
	if a.term == 0 || !slices.Contains(changes, a.kind) {
		return
	}
	f := s.fates.byToken[a.token]
	d := &f.debt
	if d.released {
		return
	}
	d.until = min(a.ends, f.promised.end)
	d.record = a.kind == protocol.OpFinish || (d.record && a.kind != protocol.OpKeep) // a record is not renewed
	d.released = a.kind == protocol.OpRelease
	s.charge(p, f)
	if a.made < s.reunitedAt {
		d.cause = splitBrain // the answer has waited during the merge
	}
	if !d.listed {
		d.listed = true
		s.debts = append(s.debts, f)
	}
}

// charge makes the process the one that answers for the grant from now on.
func (s *Sim) charge(p *process, f *fate) {
	d := &f.debt
	d.by, d.at, d.directory, d.boot = p, s.now, p.n.disk.directory, p.n.boot
	d.position, d.cause = p.position(), s.causeAtAnswer()
}

// honours reports whether a table has the latest confirmed change of the grant.
func (f *fate) honours(table map[uint64]copyOf) bool {
	c, has := table[f.token]
	if f.debt.released {
		return !has
	}
	return has && c.until >= f.debt.until && (c.record || !f.debt.record)
}

// missing returns the grants whose latest confirmed change the table lacks, without a known cause.
func (s *Sim) missing(table map[uint64]copyOf) []*fate {
	s.debts = slices.DeleteFunc(s.debts, func(f *fate) bool {
		f.debt.listed = f.debt.until > s.now && !f.ended && !s.fates.ended[f.request]
		return !f.debt.listed
	})
	all := slices.Clone(s.debts)
	for _, token := range slices.Sorted(maps.Keys(table)) {
		f := s.fates.byToken[token]
		if f.debt.released {
			all = append(all, f)
		}
	}
	return slices.DeleteFunc(all, func(f *fate) bool { return f.debt.cause != "" || f.honours(table) })
}

// noteCauses is called when a term begins. The node may still merge what it lacks, or pass its role on without serving.
func (s *Sim) noteCauses(p *process) {
	for _, f := range s.missing(p.grants()) {
		f.debt.cause = s.causeOfLoss(p, f)
	}
}

// checkServing is called with each new mode of a process.
func (s *Sim) checkServing(p *process) {
	if !s.plan.sync || p.mode != contract.Serve {
		return
	}
	s.checkKept(p, p.grants())
	if p.promoted > 0 && p.beganRestored() {
		s.checkDowntime(p)
	}
}

// monitorSync is the part of the monitor that only sync mode has. The copies of all processes are up to date.
func (s *Sim) monitorSync() {
	s.noteReunion()
	s.noteFollowers()
	for _, n := range s.alive() {
		p := n.proc
		s.noteContacts(p)
		s.allowStandstill(p)
		if p.mode == contract.Serve && !p.paused {
			s.checkKept(p, p.copies.held)
		}
	}
}

// checkKept is called with the table of a process that serves.
func (s *Sim) checkKept(p *process, table map[uint64]copyOf) {
	for _, f := range s.missing(table) {
		d := &f.debt
		d.cause = s.causeOfLoss(p, f)
		switch {
		case d.cause != "":
		case d.released:
			s.fail("n%d serves with %s as %d, although n%d has confirmed its release at %v", p.n.id, f.key, f.token, d.by.n.id, d.at)
		default:
			s.fail("n%d serves without %s as %d until %v, although n%d has confirmed that at %v", p.n.id, f.key, f.token, d.until, d.by.n.id, d.at)
		}
	}
	s.renewDebts(p, table)
}

// renewDebts ends the causes of the grants that the cluster has after all, as it does after a merge.
func (s *Sim) renewDebts(p *process, table map[uint64]copyOf) {
	if s.causeAtAnswer() != "" || min(p.store.flushed, p.marks.Committed.Load()) < p.logged() {
		return
	}
	for _, f := range s.debts {
		if f.debt.cause != "" && f.honours(table) {
			s.count("confirmed changes that are safe again")
			s.charge(p, f)
		}
	}
}

// checkStored fails if an answer leaves before the node has flushed its change, or has written it in the case of a release
// (sync-mode.md 1).
func (s *Sim) checkStored(p *process, h *heldAnswer) {
	if !p.stores() || h.a.term == 0 || h.pos == 0 {
		return
	}
	switch {
	case h.pos <= p.store.flushed:
		s.count("answers after the flush")
	case h.a.kind != protocol.OpRelease:
		s.fail("n%d answers #%d, made at %d, before the flush: it has flushed up to %d", p.n.id, h.r.id, h.pos, p.store.flushed)
	case h.pos <= p.store.written:
		s.count("releases answered before the flush")
	default:
		s.fail("n%d answers #%d, made at %d, before the write: it has written up to %d", p.n.id, h.r.id, h.pos, p.store.written)
	}
}
