package sim

import (
	"errors"
	"io"
	"log/slog"
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/storage/tablefile"
)

// store writes and flushes the table of a process in sync mode, as a tablefile.Writer does in real time.
type store struct {
	p    *process
	file *tablefile.File

	openedAt   Time
	writeSince Time                 // when the write under way became due; 0: there is none
	flush      *flush               // nil: none is under way
	armedAt    Time                 // of the timer, by the clock of the process
	kickedAt   replication.Position // of the table, when a write was last asked for

	// For the checks: the log of the latest term, how long it was at the last write, and at the last write before a flush.
	log              *replication.Log
	written, flushed uint64
	flushedAt        Time // when that flush began
}

// flush is a flush under way.
type flush struct {
	tablefile.Flush
	log   *replication.Log
	pos   uint64
	began Time
	done  bool // the disk is through with it
	err   error
}

// openStore reads the files of the node.
func (p *process) openStore(cfg *cluster.Config) *cluster.Saved {
	n := p.n
	boot := uint64(n.boot + 1)
	if p.s.plan.noBootClock {
		boot = 0
	}
	n.disk.files.Reorder, n.disk.files.Phantoms = true, true
	file, saved, err := tablefile.Open(tablefile.Config{
		FS: limitedFiles{n.disk.files, &n.disk}, Logger: slog.New(slog.DiscardHandler),
		Clock: p.clock, Boot: boot, Space: n.disk.space, Unit: p.s.plan.unit, Version: func() int { return n.version },
	})
	n.must(err)
	p.store = store{p: p, file: file, openedAt: p.s.now}
	file.Attach(p, p.store.kick)
	cfg.Disk, cfg.PeerWait = file, p.s.plan.peerWait
	return saved
}

// inTwoParts is a cluster.InParts that gives each shard a part of its own.
func inTwoParts(load func(part, parts int) error) error {
	return errors.Join(load(1, shardCount), load(0, shardCount))
}

// beginTerm is called with the log of a new term.
func (st *store) beginTerm(l *replication.Log) { st.log, st.written, st.flushed = l, 0, 0 }

func (st *store) idle() bool { return st.writeSince == 0 && st.flush == nil }

// noteChanges asks for a write if the table has changed.
func (st *store) noteChanges() {
	at := st.p.position()
	if at != st.kickedAt {
		st.kickedAt = at
		st.kick()
	}
}

func (st *store) kick() {
	if st.writeSince != 0 {
		return
	}
	s := st.p.s
	st.writeSince = max(s.now, 1)
	s.after(s.between(10*time.Microsecond, 100*time.Microsecond), func() { st.p.deliver(st.write) })
}

func (st *store) write() {
	p, s := st.p, st.p.s
	if s.now < p.n.disk.writesHang {
		s.after(min(p.n.disk.writesHang-s.now, heartbeat), func() { p.deliver(st.write) })
		return
	}
	st.writeSince = 0
	var more bool
	switches := p.n.disk.switches
	p.n.disk.use(func() { more = st.file.Write() })
	if st.log != nil && !st.file.State(p.clock()).Failed {
		st.written = st.log.Pos()
		if p.n.disk.switches > switches { // a snapshot is flushed when it joins the log
			st.flushed, st.flushedAt = st.written, s.now
		}
	}
	begun, due := st.file.BeginFlush()
	if due {
		st.flush = &flush{Flush: begun, log: st.log, pos: st.written, began: s.now}
		s.after(p.n.disk.flushTime(), st.awaitFlush)
	}
	st.arm()
	st.report()
	if more {
		st.kick()
	}
}

// awaitFlush also runs while the process is paused.
func (st *store) awaitFlush() {
	p, s := st.p, st.p.s
	switch {
	case p.dead:
	case s.now < p.n.disk.flushesHang:
		s.after(min(p.n.disk.flushesHang-s.now, heartbeat), st.awaitFlush)
	default:
		st.sync()
		p.deliver(func() {
			st.endFlush()
			st.report()
			st.kick()
		})
	}
}

func (st *store) sync() {
	f, d := st.flush, &st.p.n.disk
	if f.done {
		return
	}
	f.done = true
	d.files.Forget = st.p.s.breaks(tableNotFlushed)
	d.use(func() { f.err = f.Wait() })
	if f.err == nil && f.log == st.log {
		st.flushed, st.flushedAt = f.pos, f.began
	}
}

func (st *store) endFlush() {
	f := st.flush
	st.flush = nil
	st.p.s.count("flushes of the table")
	st.p.n.disk.use(func() { st.file.EndFlush(f.Flush, f.err) })
}

func (st *store) arm() {
	p := st.p
	due := st.file.Due()
	if due < st.armedAt || st.armedAt <= p.clock() {
		st.armedAt = due
		p.s.after(max(0, due-p.clock()), func() { p.deliver(st.kick) })
	}
}

// report tells the member the state of the files. A write takes no virtual time, so one that hangs has not begun yet.
func (st *store) report() {
	p := st.p
	state := st.file.State(p.clock())
	if st.writeSince != 0 {
		state.BusyFor = max(state.BusyFor, p.s.now-st.writeSince)
	}
	p.priority.Stored(p.clock(), state)
}

// close is the orderly end of a process. One whose disk hangs ends without it.
func (st *store) close() {
	d := &st.p.n.disk
	if st.p.s.now < max(d.writesHang, d.flushesHang) {
		return
	}
	if st.flush != nil {
		st.sync()
		st.endFlush()
	}
	st.writeSince = 0
	var err error
	d.use(func() { err = st.file.Close() })
	if err == nil { // a disk that fails is a fault like a crash
		st.p.n.checkSpareAfterStop()
	}
}

// interrupt is called when the process ends. The step that is due gets as far as a few calls of the file system.
func (st *store) interrupt() {
	s, d := st.p.s, &st.p.n.disk
	if s.plan.scripted || st.p.paused || st.idle() || !d.tableWorks() || s.chance(0.5) {
		return
	}
	s.count("steps of the table's files interrupted")
	left := s.rng.IntN(5)
	d.files.Fail = func() error {
		left--
		if left < 0 {
			return io.ErrClosedPipe
		}
		return nil
	}
	if st.flush != nil {
		st.file.EndFlush(st.flush.Flush, st.flush.Wait())
	}
	st.file.Write()
	d.files.Fail = nil
}
