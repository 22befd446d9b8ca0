package sim

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/storage/tablefile"
)

// A stored lease stands still while its node has no current table. So downtime never shortens it, and an old table must not
// be merged without need (sync-mode.md 5).

// lastTable is what the checks know of the last process of a node that had a current table.
type lastTable struct {
	endedAt Time
	alone   bool // it was active, and no standby of its list was in sync; or its files may be from such a time
}

// restoredTable is the table that a process has read from its files.
type restoredTable struct {
	at   replication.Position
	left map[uint64]Time // of each lease

	replaced bool // by a snapshot, which may have the same position
}

// gap is a term that began with a table which may have lacked confirmed changes.
type gap struct {
	from replication.Position
	term replication.Epoch
}

// isRestored reports whether the process still has the table that it has read from its files.
func (p *process) isRestored() bool {
	return p.restored.at != replication.Position{} && p.position() == p.restored.at && !p.restored.replaced
}

// beganRestored reports whether the term of the process began with that table.
func (p *process) beganRestored() bool {
	return p.restored.at != replication.Position{} && p.term.base == p.restored.at && !p.restored.replaced
}

// noteRestored is called when a process has read its files.
func (s *Sim) noteRestored(p *process) {
	p.contacts.beganEmpty = p.n.disk.epoch.N == 0 && p.position() == replication.Position{}
	p.restored = restoredTable{at: p.position(), left: map[uint64]Time{}}
	if !p.isRestored() {
		return
	}
	s.count("tables restored from their files")
	table := p.grants()
	for token, c := range table {
		p.restored.left[token] = c.until - s.now
	}
	p.copies.at, p.copies.held, p.copies.restored = p.position(), table, true
	s.allowStandstill(p)
	s.ages.delayed(s.now) // the downtime is no part of a stored age
	s.checkValues(p)
}

// allowStandstill is called by the monitor. The leases of a restored table may begin to run at any time.
func (s *Sim) allowStandstill(p *process) {
	if !p.isRestored() {
		return
	}
	for token, left := range p.restored.left {
		s.fates.byToken[token].lateness.promise(s.now+left+monitorEvery, s.allowance)
	}
}

// noteLastTable is called with a process that is about to end.
func (s *Sim) noteLastTable(p *process) {
	hasNoTable := p.position() == replication.Position{} && !p.diverged
	if p.isRestored() || hasNoTable {
		return
	}
	isListed := func(id int) bool { return s.nodes[id].isIn(p.peers) }
	alone := p.active() && !slices.ContainsFunc(p.member.Status().InSync, isListed)
	mayHaveBeenAlone := p.term != nil || p.n.last.alone
	p.n.last = lastTable{endedAt: s.now, alone: alone || (mayHaveBeenAlone && !p.n.disk.tableWorks())}
}

// checkDowntime is called when a process first serves in a term that began with its restored table. Each lease that its
// node has confirmed must have what was left of it when the node went down.
func (s *Sim) checkDowntime(p *process) {
	table := p.grants()
	for _, token := range slices.Sorted(maps.Keys(p.restored.left)) {
		delete(s.history.standing, token) // it may expire a second time (sync-mode.md 5)
		f := s.fates.byToken[token]
		d := &f.debt
		isOwn := d.by != nil && d.by.n == p.n && d.directory == p.n.disk.directory && d.by != p && d.cause == ""
		if !isOwn || f.ended || f.expired || s.fates.ended[f.request] || d.until <= p.n.last.endedAt || p.hasMerged {
			continue
		}
		s.count("leases checked after a downtime")
		want := p.term.began + d.until - p.n.last.endedAt
		if table[token].until < want && s.now < want {
			s.fail("n%d ends the lease of %s as %d at %v, so the downtime has cost it %v", p.n.id, f.key, token, table[token].until, want-table[token].until)
		}
	}
}

func (s *Sim) isInGap(at replication.Position) bool {
	return slices.ContainsFunc(s.gaps, func(g gap) bool { return g.from.Compare(at) < 0 && at.Term.Less(g.term) })
}

// noteRivalTerm is called when the process has merged a table that may be of a later term.
func (s *Sim) noteRivalTerm(p *process) {
	s.gaps = append(s.gaps, gap{replication.Position{Term: p.term.epoch}, p.tried})
}

// checkOldTable is called when an active process has merged the table of a standby.
func (s *Sim) checkOldTable(p, standby *process) {
	if standby.isRestored() || p.beganRestored() {
		for token := range standby.grants() {
			delete(s.history.standing, token) // it may expire a second time (sync-mode.md 5)
		}
	}
	if !standby.isRestored() || standby.begun > p.mergeBegan { // the offer may be that of the process before
		return
	}
	at := standby.position()
	if !at.Term.Less(p.term.epoch) || standby.n.last.alone || s.splitNodes != 0 || s.plan.mixed {
		return
	}
	if s.isInGap(at) {
		s.count("restored tables merged because of a gap")
		return
	}
	for _, token := range slices.Sorted(maps.Keys(standby.restored.left)) {
		f := s.fates.byToken[token]
		if f.expired && f.promised.end < standby.begun && p.has(f) {
			s.fail("n%d has %s as %d again from the old table of n%d, although its lease has expired", p.n.id, f.key, token, standby.n.id)
		}
	}
}

// copies returns the grants that a node has, in its memory or else in its files.
func (n *node) copies() map[uint64]copyOf {
	switch {
	case n.foreign:
		return nil
	case n.proc != nil:
		return n.proc.grants()
	}
	return n.copiesOnDisk()
}

func (n *node) copiesOnDisk() map[uint64]copyOf {
	_, saved, err := tablefile.Open(tablefile.Config{
		FS: n.disk.files.Clone(), Logger: slog.New(slog.DiscardHandler), Clock: func() time.Duration { return 0 },
	})
	n.must(err)
	table := locktable.New(locktable.Config{DefaultLease: defaultLease, MaxLease: n.maxLease(), MaxFinished: 1 << 16, MaxWaitersPerKey: 1 << 16})
	now := locktable.Time(n.s.now)
	table.Follow(now)
	n.must(saved.Records(func(record *replication.Record) {
		if record.Kind == replication.TableChange {
			table.Apply(now, &record.Change)
		}
	}))
	held := map[uint64]copyOf{}
	addGrants(held, table, 0)
	return held
}
