package sim

import (
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// A node in sync mode that is short of space or of files must go on storing the changes of the locks that it has, and
// answering their renewals and releases (sync-mode.md 6).

const (
	// storedWithin is how long a change may wait for its flush during a shortage.
	storedWithin = 500 * time.Millisecond
	// A table may outgrow the one for which the node has reserved space by so many rows, and by so many finished requests.
	mostNewRows, mostNewFinished = 8, 32
)

// shortage is what the check knows of a disk that lacks space or files.
type shortage struct {
	until           Time // the check ends then
	rows, finished  int  // in the table when the shortage began
	boot, directory int

	awaited   replication.Position // a change that is not flushed yet
	awaitedAt Time
}

// faultShortage has other programs take all free space of a volume, also what the node frees later, or all of its inodes.
func (s *Sim) faultShortage() {
	n := s.victim()
	until := s.now + s.between(time.Second, 6*time.Second)
	kind := pick(s, "space", "files", "space and files")
	s.logf("the disk of n%d has no %s until %v", n.id, kind, until)
	s.count("the disk has no " + kind)
	s.disturbFor(n.id, until+time.Second, false)
	n.beginShortage(kind != "files", kind != "space", until)
}

func (n *node) beginShortage(ofSpace, ofFiles bool, until Time) {
	d := &n.disk
	isPrepared := n.proc != nil && n.proc.stores() && d.tableWorks() && n.proc.hasReserve() && (!ofSpace || n.version >= versions.GuardedTable)
	if ofSpace {
		d.fill(0, until)
		d.isCrowded = true
	}
	if ofFiles {
		d.noFilesUntil = until
	}
	if isPrepared {
		d.shortage = shortage{until: until, boot: n.boot, directory: d.directory}
		d.shortage.rows, d.shortage.finished = n.proc.countRows()
	}
}

// hasReserve is false while a node still creates its files, or hasn't measured a table that it has just received.
func (p *process) hasReserve() bool {
	state := p.store.file.State(p.clock())
	hasSpare := len(p.n.disk.files.Files()[wal.SpareName]) > 0
	hasTable := state.Flushed != replication.Position{} && state.Flushed.Term == p.position().Term
	hasMeasured := !p.paused && p.s.now-p.store.openedAt > time.Second
	return hasSpare && hasTable && hasMeasured && !state.Failed && !state.Short
}

func (p *process) countRows() (rows, finished int) {
	for _, sh := range p.shards {
		rows += sh.admit.Table.Grants() + sh.admit.Table.Waiting()
		finished += sh.admit.Table.Finished()
	}
	return rows, finished
}

// checkShortage is called by the monitor. A power cut ends the check, because a node cuts off a torn write with the space behind it.
func (n *node) checkShortage() {
	s, d, p := n.s, &n.disk, n.proc
	short := &d.shortage
	if p == nil || s.now >= short.until {
		return
	}
	rows, finished := p.countRows()
	hasOutgrown := rows > short.rows+mostNewRows || finished > short.finished+mostNewFinished
	hasOtherFault := max(d.badUntil, d.slowUntil, d.writesHang, d.flushesHang) > s.now-monitorEvery
	if hasOutgrown || hasOtherFault || n.boot != short.boot || d.directory != short.directory || !p.stores() {
		*short = shortage{}
		return
	}
	state, at := p.store.file.State(p.clock()), p.position()
	serves := !p.paused && p.mode == contract.Serve
	switch {
	case state.Failed:
		s.fail("n%d stores nothing during a shortage: %q", n.id, p.store.file.Problems())
	case !serves || short.awaited.Term != at.Term || state.Flushed.Compare(short.awaited) >= 0:
		short.awaited, short.awaitedAt = at, s.now
		s.count("flushes during a shortage checked")
	case s.now-short.awaitedAt > storedWithin+4*s.plan.flush:
		s.fail("renewals and releases at n%d have waited for its disk since %v, during a shortage", n.id, short.awaitedAt)
	}
}

// checkSpareAfterStop follows an orderly stop. The latest release may take the directory then, and would lack the space of a spare file.
func (n *node) checkSpareAfterStop() {
	hasSpare := len(n.disk.files.Files()[wal.SpareName]) > 0
	if hasSpare && n.version < versions.GuardedTable {
		n.s.fail("n%d has left space in its spare file at cluster version %d", n.id, n.version)
	}
}
